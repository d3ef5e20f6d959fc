import ChardStores
import ChardTestSettings
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardSettings

struct ResultStoreTests {
    private static func document(_ id: String, _ status: TaskState, began: Int64? = nil) -> ResultDocument {
        var document = ResultDocument(taskID: id, status: status, result: Array("1".utf8))
        document.runBegan = began
        return document
    }

    @Test(arguments: StoreUnderTest.available) func aLateStateDoesNotReplaceAnEnd(kind: StoreUnderTest) async throws {
        try await kind.use { (_, store, id) async throws in
            #expect(try await store.meta(of: id) == nil)
            try await store.store(Self.document(id, .failure))
            try await store.store(Self.document(id, .retry, began: 1_000_000_000_000_000))
            #expect(try await store.meta(of: id)?.status == .failure)
            try await store.store(Self.document(id, .started, began: 4_000_000_000_000_000))
            #expect(try await store.meta(of: id)?.status == .started)
            for status in [TaskState.success, .failure] { try await store.store(Self.document(id, status)) }
            #expect(try await store.ended(id, timeout: .seconds(60)).status == .success)
            try await store.forget(id)
            #expect(try await store.meta(of: id) == nil)
        }
    }

    @Test(arguments: StoreUnderTest.available) func startsAreCountedPerMessage(kind: StoreUnderTest) async throws {
        try await kind.use { (_, store, id) async throws in
            let first = MessageIdentity(taskID: id, digest: 1)
            let other = MessageIdentity(taskID: id, digest: 2)
            let retry = MessageIdentity(taskID: id, retries: 1, digest: 3)
            for _ in 0..<2 { try await store.uncountStart(nil, of: first) }
            #expect(try await store.countStart(TaskID.make(), of: first) == StartCount(number: 1))
            // Each request may be repeated after a lost reply.
            for _ in 0..<2 { #expect(try await store.countStart("a", of: first) == StartCount(number: 2)) }
            for _ in 0..<2 { try await store.uncountStart("a", of: first) }
            #expect(try await store.countStart(TaskID.make(), of: first) == StartCount(number: 2))
            #expect(try await store.countStart(TaskID.make(), of: first) == StartCount(number: 3))
            #expect(try await store.countStart(TaskID.make(), of: other) == StartCount(number: 2))
            try await store.markRetried(first)
            #expect(try await store.countStart(TaskID.make(), of: first).outcome == .retried)
            #expect(try await store.countStart(TaskID.make(), of: retry) == StartCount(number: 2))
            try await store.store(Self.document(id, .success))
            #expect(try await store.countStart("b", of: retry) == StartCount(number: 3, outcome: .succeeded))
        }
    }

    @Test(arguments: StoreUnderTest.available) func aReceiptIsTakenOnce(kind: StoreUnderTest) async throws {
        try await kind.use { (_, store, id) async throws in
            let message = MessageIdentity(taskID: id, digest: .random(in: 0...UInt64.max))
            #expect(try await store.takeReceipt(of: message, olderThan: .zero) == .missing)
            try await store.addReceipt(message.receipt)
            #expect(try await store.takeReceipt(of: message, olderThan: .seconds(600)) == .recent)
            #expect(try await store.hasReceipt(of: message))
            var requeued = message
            requeued.tag = 1
            #expect(try await store.takeReceipt(of: requeued.exact, olderThan: .zero) == .missing)
            #expect(try await store.takeReceipt(of: message, olderThan: .zero) == .taken)
            #expect(try await store.takeReceipt(of: message, olderThan: .zero) == .missing)
        }
    }

    @Test(arguments: StoreUnderTest.available) func aChordCountsEachPartOnce(kind: StoreUnderTest) async throws {
        try await kind.use { (_, store, group) async throws in
            func count(_ index: Int, _ token: String, isFirst: Bool = true) async throws -> ChordCount {
                let part = ChordPart(
                    group: group,
                    task: "t\(index)",
                    index: index,
                    json: Array("\(index)".utf8),
                    isFirst: isFirst
                )
                return try await store.count(part, token: token)
            }
            try await store.prepare(groups: [], chords: [(group, 1)], isForTask: false)
            try await store.growChord(group)
            #expect(try await count(1, "a") == .incomplete)
            #expect(try await count(1, "b", isFirst: false) == .incomplete)
            #expect(try await count(0, "c") == .ours)
            #expect(try await store.chordParts(group) == [Array("0".utf8), Array("1".utf8)])
            #expect(try await store.extendChordLease(group, token: "c"))
            try await store.finishChord(group, token: "c")
            #expect(try await count(0, "d", isFirst: false) == .done)
            #expect(try await !store.extendChordLease(group, token: "d"))
        }
    }

    @Test(arguments: StoreUnderTest.available) func aGroupIsSavedUntilItIsDeleted(kind: StoreUnderTest) async throws {
        try await kind.use { (_, store, id) async throws in
            let group = ResultTuple(id: id, children: [ResultTuple(id: "child")])
            try await store.prepare(groups: [group], chords: [], isForTask: false)
            #expect(try await store.savedGroup(id) == group)
            try await store.deleteGroup(id)
            #expect(try await store.savedGroup(id) == nil)
        }
    }

    @Test(arguments: StoreUnderTest.available) func aLaterStartFencesOffCheckpoints(kind: StoreUnderTest) async throws {
        try await kind.use { (_, store, id) async throws in
            let checkpoints = store.checkpoints(WorkerSettings())
            try await checkpoints.write([1], of: id, by: CheckpointWriter(fence: 1))
            #expect(try await checkpoints.read(of: id, by: CheckpointWriter(fence: 2)).bytes == [1])
            await #expect(throws: CheckpointError.superseded) {
                try await checkpoints.write([2], of: id, by: CheckpointWriter(fence: 1))
            }
            try await checkpoints.drop(id)
            #expect(try await checkpoints.read(of: id, by: CheckpointWriter(fence: 1)).bytes == nil)
        }
    }
}
