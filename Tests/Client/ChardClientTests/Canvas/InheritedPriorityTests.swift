import CeleryProtocol
import ChardTestSettings
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardSettings

struct InheritedPriorityTests {
    private let parent = Result { try TaskMessage.sample { $0.priority = 7 } }

    @Test func ofWhatATaskSends() throws {
        let parent = try parent.get()
        #expect(SendOptions().asChild(of: parent, inheritsPriority: true).priority == 7)
        #expect(SendOptions(priority: 2).asChild(of: parent, inheritsPriority: true).priority == 2)
        #expect(SendOptions().asChild(of: parent).priority == 0)
    }

    @Test(arguments: [([:], 7), (["priority": nil], 7), (["priority": 2], 2)] as [(CeleryMap, UInt8)])
    func ofWhatFollowsIt(options: CeleryMap, priority: UInt8) throws {
        let message = try SignatureMessage(
            Signature("a", options: options),
            celery: Celery(configuration: WorkerConfiguration(), logger: .silent),
            now: Timestamp(microsecondsSince1970: 0),
            mayRepeat: false,
            parentPriority: 7
        )
        #expect(try BasicProperties(decoding: message.publication.properties).priority == priority)
    }
}
