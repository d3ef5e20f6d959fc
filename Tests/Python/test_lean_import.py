"""A worker's process does not load the libraries of `celery amqp repl`."""

from test_patches import run

START = """
import sys
from chard_worker._launcher import lean_import
lean_import.import_amqp_command()
import chard_worker._launcher.commands
"""


def test_the_command_line_loads_without_prompt_toolkit():
    run(START + "assert 'celery.bin.celery' in sys.modules and 'prompt_toolkit' not in sys.modules")


def test_an_app_gets_the_real_module():
    run(START + "from click_repl import repl")


def test_a_module_that_is_already_imported_stays():
    run("import click_repl" + START + "assert sys.modules['click_repl'] is click_repl")
