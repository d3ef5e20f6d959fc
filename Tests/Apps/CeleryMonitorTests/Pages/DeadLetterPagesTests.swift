import ChardDeadLetters
import ChardTestHistory
import Testing

@testable import CeleryMonitor

struct DeadLetterPagesTests {
    @Test func whatAGroupsPageActsOnNeverGrows() throws {
        let letter = try Fixture.deadLetter(Fixture.deadHeaders)
        func model(_ group: String?) throws -> DeadQueuePage.Model {
            let request = PageRequest(
                path: "/dead-letters/orders.dead",
                parameters: ["queue": "orders.dead"],
                query: group.map { [("group", $0)] } ?? [],
                identity: .nobody,
                isReadOnly: false
            )
            let snapshot = DeadSnapshot(queue: "orders.dead", time: 1, letters: [letter], unread: 0)
            return try DeadQueuePage(request).model(snapshot, jobs: [])
        }
        let all = try model(nil)
        let one = try model(letter.fingerprint)
        let gone = try model("gone")
        #expect(all.hasTools && all.selection.isEmpty)
        #expect(one.hasTools && one.selection == letter.fingerprint && !one.isGone)
        #expect(!gone.hasTools && gone.selection == "gone" && gone.isGone)
    }

    @Test func bytesAreShownAsHexadecimal() {
        let text = HexDump.text(Array("\u{1}abcdefghijklmnopq".utf8)[...])
        #expect(
            text == """
                00000000  01 61 62 63 64 65 66 67 68 69 6a 6b 6c 6d 6e 6f  |.abcdefghijklmno|
                00000010  70 71                                            |pq|
                """
        )
        #expect(HexDump.text([]).isEmpty)
    }
}
