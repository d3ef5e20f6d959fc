"""held_recipe.py RECIPE GATE: the example recipe, which waits after its tenth epoch until the file GATE exists.

A test can then act in the middle of a training, however slow the machine is. A signal also ends the wait.
"""

import json
import os
import runpy
import select
import signal
import sys

recipe, gate = sys.argv[1:]
signals, wakeup = os.pipe()
os.set_blocking(wakeup, False)
signal.set_wakeup_fd(wakeup)


def print_and_wait(line, **options):
    print(line, **options)
    if line.startswith('{"progress"') and json.loads(line)["progress"]["epoch"] >= 10:
        while not os.path.exists(gate) and not select.select([signals], [], [], 0.02)[0]:
            pass


runpy.run_path(recipe, {"print": print_and_wait})
