import CeleryProtocol
import ChardClient
import ChardIO
import ChardTestWaiting
import OrderedCollections
import Synchronization
import Testing

@testable import ChardEngine

struct PythonSendsTests {
    /// A broker that fails the messages for each queue with scripted errors, and accepts them afterwards.
    private final class ScriptedBroker: PythonSends.Transport {
        let clock: any EngineClock = SystemClock()
        let batches = Tally<[BrokerMessage]>()
        let declarations = Tally<String>()
        let losses = Tally<Int>()
        /// Holds back all confirms.
        let confirms = Latch()
        private let errors: Mutex<[String: [BrokerError.Kind]]>

        init(_ errors: [String: [BrokerError.Kind]] = [:]) { self.errors = Mutex(errors) }

        func inBackground(_ work: nonisolated(nonsending) @escaping @Sendable () async -> Void) {
            clock.spawn { await work() }
        }

        func publish(_ messages: [BrokerMessage]) async -> PublishConfirms.Failures {
            batches.add(messages)
            await confirms.pass()
            var failures: PublishConfirms.Failures = []
            for (index, message) in messages.enumerated().reversed() {
                guard let kind = errors.withLock({ $0[message.routingKey]?.popLast() }) else { continue }
                failures.append((index, BrokerError(kind: kind, attempt: "publishing", reason: "scripted")))
            }
            return failures
        }

        func declare(_ declarations: String) async throws(BrokerError) { self.declarations.add(declarations) }
        func noteRetry(after error: BrokerError) {}
        func noteLoss(of count: Int, first error: BrokerError) { losses.add(count) }

        var queues: [[String]] { batches.values.map { $0.map(\.routingKey) } }
    }

    private func message(to queue: String) throws -> PythonPublisher.Message {
        var properties = BasicProperties()
        properties.headers = ["task": "mail"]
        let call: CeleryValue = [
            "task_id": "7", "task": "mail", "declarations": "{}", "is_json": false, "exchange": "",
            "routing_key": .string(queue), "mandatory": true,
        ]
        return try PythonPublisher.Message(CallFields(call), attachments: [try properties.encoded(), []])
    }

    /// Sends one message, and the others while its confirm is outstanding.
    private func send(to queues: [String], with broker: ScriptedBroker) async throws -> PythonSends {
        let sends = PythonSends(broker, alarm: BrokerAlarm())
        sends.add(try message(to: "first"))
        _ = try await broker.batches.wait(for: 1)
        for queue in queues { sends.add(try message(to: queue)) }
        broker.confirms.open()
        return sends
    }

    @Test func aMessageLeavesAtOnceAndLaterOnesShareABatch() async throws {
        let broker = ScriptedBroker()
        try await send(to: ["a", "b"], with: broker).confirm()
        #expect(broker.queues == [["first"], ["a", "b"]])
    }

    @Test func onlyUnconfirmedMessagesAreRepeatedInOrderWithTheirTokens() async throws {
        let broker = ScriptedBroker(["a": [.timedOut], "c": [.unavailable]])
        try await send(to: ["a", "b", "c"], with: broker).confirm()
        try #require(broker.queues == [["first"], ["a", "b", "c"], ["a", "c"]])

        let ids = broker.batches.values.map { $0.compactMap(\.sendID) }
        try #require(Set(ids[1]).count == 3)
        #expect(ids[2] == [ids[1][0], ids[1][2]])
        let header = RawHeaders(ofProperties: broker.batches.values[2][0].properties).text(TaskMessage.tokenHeader)
        #expect(MessageToken(text: header)?.isRepeat == true)
    }

    @Test func anAlarmEndsTheChildsWaitButNotTheSending() async throws {
        let broker = ScriptedBroker()
        let alarm = BrokerAlarm()
        let sends = PythonSends(broker, alarm: alarm)
        sends.add(try message(to: "a"))
        _ = try await concurrently({ alarm.setActive(true) }, { try await sends.confirm() })
        #expect(!sends.isDone)

        broker.confirms.open()
        await sends.waitUntilDone()
        #expect(broker.queues == [["a"]])
    }

    @Test(arguments: [true, false])
    func anAlarmEndsTheWaitForANextStepButNotItsSending(isRouted: Bool) async throws {
        let broker = ScriptedBroker()
        let alarm = BrokerAlarm()
        let sends = PythonSends(broker, alarm: alarm)
        #expect(try await sends.publishContinuation { false } == false)

        alarm.setActive(true)
        let reply = try await sends.publishContinuation {
            _ = await broker.publish([])
            return .bool(isRouted)
        }
        #expect(reply == true && !sends.isDone)

        broker.confirms.open()
        await sends.waitUntilDone()
        #expect(sends.unsentContinuation == (isRouted ? nil : "no queue is bound to its exchange"))
    }

    @Test func aMissingQueueIsDeclaredOnceForAllItsMessages() async throws {
        let broker = ScriptedBroker(["a": [.unroutable, .unroutable]])
        try await send(to: ["a", "a"], with: broker).confirm()
        #expect(broker.declarations.values == ["{}"])
        #expect(broker.losses.values.isEmpty)
    }

    @Test(arguments: [(BrokerError.Kind.tooLarge, 1), (.unroutable, 2), (.rejected, 4)])
    func aLostMessageIsReportedAndHarmsNoOther(kind: BrokerError.Kind, attempts: Int) async throws {
        let broker = ScriptedBroker(["a": Array(repeating: kind, count: 9)])
        let sends = try await send(to: ["a", "b"], with: broker)
        let error = await #expect(throws: BrokerError.self) { try await sends.confirm() }
        #expect(error?.description == "cannot send mail[7]: publishing: scripted")
        #expect(broker.queues == [["first"], ["a", "b"]] + Array(repeating: ["a"], count: attempts - 1))
        #expect(broker.losses.values == [1])
    }
}
