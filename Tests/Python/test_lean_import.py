"""A worker's process does not load the libraries of Celery's interactive commands."""

from test_patches import run

START = """
import sys
from chard_worker._launcher import lean_import
lean_import.import_amqp_command()
import chard_worker._launcher.commands
"""


def test_the_command_line_loads_without_prompt_toolkit_and_pygments():
    run(START + "assert 'celery.bin.celery' in sys.modules and not {'prompt_toolkit', 'pygments'} & {*sys.modules}")


def test_an_app_gets_the_real_modules():
    run(START + "from click_repl import repl; from pygments import highlight")


def test_a_module_that_is_already_imported_stays():
    check = "assert sys.modules['click_repl'] is click_repl and sys.modules['pygments'] is pygments"
    run("import click_repl, pygments" + START + check)
