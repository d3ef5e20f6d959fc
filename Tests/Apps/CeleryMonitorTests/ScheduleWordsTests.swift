import Testing

@testable import CeleryMonitor

struct ScheduleWordsTests {
    @Test(
        arguments: [
            ("* * * * *", "every minute"), ("*/5 * * * *", "every 5 minutes"), ("0 * * * *", "every hour"),
            ("7 * * * *", "every hour at minute 7"), ("0 */2 * * *", "every 2 hours"),
            ("30 4 * * *", "every day at 04:30"),
            ("0 4 * * mon", "every Monday at 04:00"), ("0 4 * * 1-5", "every day from Monday to Friday at 04:00"),
            ("0 4 * * sat,0", "every Saturday, Sunday at 04:00"), ("0 4 1 * *", "on day 1 of every month at 04:00"),
            ("0 4 13 * fri", nil), ("0 4 * 2 *", nil), ("1,2 4 * * *", nil),
        ] as [(String, String?)]
    ) func crontabsAreSaidInWords(_ crontab: String, _ words: String?) {
        #expect(ScheduleWords.crontabText(crontab) == words)
    }
}
