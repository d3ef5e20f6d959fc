"""Starts the executable, loads the app through Celery's command line, and describes it to the worker."""
