"""Release builds link only a part of ICU's data (scripts/packaging/icu_data.py). The other tests use debug builds."""
import subprocess

from support.services import ROOT

#: What Chard asks of ICU: time zones, calendars, and English dates and numbers.
PROGRAM = """
import Foundation

let now = Date(timeIntervalSince1970: 1_790_000_000)
for name in TimeZone.knownTimeZoneIdentifiers + ["US/Eastern", "UTC", "Etc/GMT+3"] {
    var calendar = Calendar(identifier: .gregorian)
    calendar.timeZone = TimeZone(identifier: name)!
    print(name, calendar.dateComponents([.weekday, .hour, .minute], from: now))
    print(calendar.timeZone.nextDaylightSavingTimeTransition(after: now) as Any)
}
let formatter = DateFormatter()
formatter.locale = Locale(identifier: "en_US_POSIX")
formatter.dateFormat = "EEE, dd MMM yyyy HH:mm:ss zzz"
print(formatter.string(from: now), formatter.date(from: "Wed, 21 Oct 2015 07:28:00 GMT")!)
print(1_234_567.formatted(), Int64(1_234_567).formatted(.byteCount(style: .memory)), now.formatted(.iso8601))
"""
BUILD = """. scripts/lib.sh
find_swift
swiftc -static-stdlib "$1/main.swift" -o "$1/full"
FLAGS=()
link_less_icu_data
swiftc -static-stdlib "$1/main.swift" -o "$1/trimmed" "${FLAGS[@]}"
"""


def test_a_smaller_program_has_the_same_time_zones_and_formats(tmp_path):
    (tmp_path / "main.swift").write_text(PROGRAM)
    subprocess.run(["bash", "-c", BUILD, "bash", tmp_path], cwd=ROOT, check=True)
    full = tmp_path / "full"
    trimmed = tmp_path / "trimmed"
    assert full.stat().st_size - trimmed.stat().st_size > 20_000_000
    for environment in ({}, {"LANG": "de_DE.UTF-8"}):
        assert subprocess.check_output(trimmed, env=environment) == subprocess.check_output(full, env=environment)
