"""The test of fleets: generated histories that run under Chard, with Celery's worker as the control."""
