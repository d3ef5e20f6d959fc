import Foundation
import Testing

@testable import ChardHTTP

struct RetryAfterTests {
    @Test(arguments: [
        ("120", Duration.seconds(120)), ("Sun, 06 Nov 1994 08:50:37 GMT", .seconds(60)),
        ("Sun, 06 Nov 1994 08:40:37 GMT", .zero), ("soon", nil), ("-5", nil),
    ])
    func whenToComeAgain(text: String, delay: Duration?) {
        let now = Date(timeIntervalSince1970: 784_111_777)
        #expect(HTTPCall.Answer.retryDelay(text, now: now) == delay)
    }
}
