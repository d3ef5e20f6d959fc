"""Runs the probe app under Celery's worker and under Chard, and compares what it records."""
