"""Which words go to Celery before its command, and which stay behind it."""

from chard_worker._launcher.command_line import CommandLine


def parse(text):
    line = CommandLine.parse(text.split())
    return " ".join(line.globals), line.command, " ".join(line.rest)


def test_the_position_of_config_decides_whose_it_is():
    assert parse("-A p --config module -q worker --config file") == (
        "-A p --config module -q",
        "worker",
        "--config file",
    )


def test_connection_options_move_before_the_command():
    found = parse("-A p worker -c 2 -b amqp://r?a=b --result-backend=rpc:// -Q a --workdir /w")
    assert found == ("-A p -b amqp://r?a=b --result-backend=rpc:// --workdir /w", "worker", "-c 2 -Q a")


def test_a_value_may_look_like_a_command():
    assert parse("-A worker --workdir beat inspect ping") == ("-A worker --workdir beat", "inspect", "ping")


def test_nothing_is_taken_from_behind_two_dashes():
    assert parse("-A p worker -- -b x") == ("-A p", "worker", "-- -b x")


def test_a_missing_command_or_value_is_left_to_the_parsers():
    assert parse("-A p") == ("-A p", "", "") and parse("-A p worker -b") == ("-A p -b", "worker", "")


def test_the_last_value_of_a_repeated_option_counts():
    line = CommandLine.parse("worker --n 1 -E --n=2=3".split())
    assert (line.take_value("--n"), line.take_value("--n"), line.rest) == ("2=3", None, ["-E"])
