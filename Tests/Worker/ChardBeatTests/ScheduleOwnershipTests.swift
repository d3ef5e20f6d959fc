import Testing

@testable import ChardBeat

struct ScheduleOwnershipTests {
    private let app = ScheduleOwnership(appEntries: ["ofApp"], ownEntries: ["ofFile"])

    @Test func anAppsTasksAreChardsOnlyOnceItsBeatHasLed() {
        var app = app
        #expect([app.owner(), app.owner(of: "ofApp"), app.owner(of: "ofFile")] == [.unknown, .unknown, .notStarted])
        app.hasLed = true
        app.isLeading = true
        #expect(app.owner(of: "ofApp") == .chard)
        app.isLeading = nil
        #expect(app.owner(of: "ofApp") == .chard)
        app.isLeading = false
        #expect(app.owner(of: "ofApp") == .stopped)
    }

    @Test func withoutAnAppChangesWaitForChardsBeat() {
        #expect(ScheduleOwnership().rejection(of: .change, for: "new") == nil)
        #expect(ScheduleOwnership().owner().caveat != nil)
    }

    @Test func aSuccessorCountsUnlessChardsBeatLeads() {
        var app = app
        app.hasLed = true
        app.successorReason = "-S"
        #expect(app.owner(of: "ofApp") == .celery(reason: "-S"))
        app.isLeading = true
        #expect(app.owner(of: "ofApp") == .chard)
    }

    @Test func aBeatWithoutTheAppOwnsOnlyItsOwnEntries() {
        var app = app
        app.hasLed = true
        app.isLeading = true
        app.appReason = "RedBeat"
        #expect([app.owner(of: "ofApp"), app.owner(of: "ofFile")] == [.celery(reason: "RedBeat"), .chard])
        #expect(app.ownerOfUnlisted.blindSpot != nil)
    }

    @Test func anEntryOfChardsOwnCanBeSentBesideCelerysBeat() {
        var app = app
        app.appReason = "RedBeat"
        #expect(app.rejection(of: .send, for: "ofFile") == nil)
        #expect(app.rejection(of: .send, for: "ofApp") != nil)
        #expect(app.rejection(of: .look, for: "ofApp") == nil)
        #expect(app.rejection(of: .change, for: "ofFile") != nil)
    }
}
