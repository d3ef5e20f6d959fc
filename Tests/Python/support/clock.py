"""A virtual clock, to put in place of a module's `time`."""


class Clock:
    def __init__(self):
        self.now = 0.0
        self.sleeps = []
        #: Called after each sleep.
        self.on_sleep = lambda: None

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.sleeps.append(seconds)
        # A real clock advances even during the shortest sleep.
        self.now += max(seconds, 1e-6)
        self.on_sleep()
