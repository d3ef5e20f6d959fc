import ChardHTTP
import ChardIO
import Testing

struct ErrorNameTests {
    @Test func errorsKeepTheirReleasedModule() {
        #expect(ErrorName.of(ConnectionURLError(url: "x", reason: "y")) == "Connections.ConnectionURLError")
        #expect(ErrorName.of(HTTPCall.Failure.timedOut) == "Connections.HTTPCall.Failure")
    }

    @Test func otherErrorsKeepTheirOwnModule() {
        #expect(ErrorName.of(CancellationError()) == "Swift.CancellationError")
    }
}
