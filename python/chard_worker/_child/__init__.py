"""Runs a message's task with Celery's tracer, in a child or in a pool of the main process."""
