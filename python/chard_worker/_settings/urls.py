"""Builds URLs that Chard and Celery read alike."""

from urllib.parse import quote


def authority(host: str, port: object = None, user: object = None, password: object = None) -> str:
    """`user:password@host:port`, without the parts that are missing."""
    login = _quoted(user) + (f":{_quoted(password)}" if password else "")
    bracketed_host = f"[{host}]" if ":" in host else host
    return (f"{login}@" if login else "") + bracketed_host + (f":{port}" if port else "")


def _quoted(value: object) -> str:
    return quote(value if isinstance(value, bytes) else str(value or ""), safe="")
