import Testing

@testable import CeleryMonitor

@Suite struct TasksAPITests {
    @Test(arguments: [
        ("0", "5", 0, 5), ("-3", "-1", 0, 0), ("9223372036854775807", "9223372036854775807", 100_000, 10_000),
        ("-9223372036854775808", "1", 0, 1),
    ])
    func boundsAreBounded(offset: String, limit: String, skipped: Int, returned: Int) throws {
        let request = APIRequest(arguments: [("offset", offset), ("limit", limit)], identity: .nobody)
        let bounds = try TasksAPI.bounds(request)
        #expect(bounds.offset == skipped && bounds.limit == returned)
    }
}
