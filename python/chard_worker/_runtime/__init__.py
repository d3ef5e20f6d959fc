"""What a task's code uses under Chard, under `celery worker` and in tests: the event loop, steps and stored values."""
