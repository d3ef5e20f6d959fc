"""Django settings and URLs for python_app.py: the admin site and REST framework, as most projects have them."""

SECRET_KEY = "only for benchmarks"
ROOT_URLCONF = __name__
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
INSTALLED_APPS = [
    *(f"django.contrib.{name}" for name in ("admin", "auth", "contenttypes", "sessions", "messages")),
    "rest_framework",
    "rest_framework.authtoken",
]
SILENCED_SYSTEM_CHECKS = ["admin.E403", "admin.E408", "admin.E409", "admin.E410"]
urlpatterns: list[object] = []
