"""Celery's main process under a Chard worker: bootsteps, signals, control commands and forks."""
