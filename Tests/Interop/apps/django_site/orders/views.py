from django.db import transaction
from django.http import HttpResponse
from django.urls import path

from . import tasks
from .models import Order


@transaction.atomic
def place(request):
    order = Order.objects.create(**request.POST.dict())
    tasks.discount.apply_async_on_commit([order.pk], task_id="discount")
    return HttpResponse(status=202)


urlpatterns = [path("orders", place)]
