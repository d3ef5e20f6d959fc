import CeleryWorker
import ChardTesting
import Testing

struct TypedWorkflowTests {
    struct Number: RunnableTask {
        static let name = "number"
        var value: Double
        func run(_ context: TaskContext) async throws -> Int { Int(value) }
    }

    struct Plus: RunnableStep {
        static let name = "plus"
        static let inputName = "startValue"
        static let parameterStyle = ParameterStyle.snakeCase
        var addedValue: Int
        func run(_ number: Int, _ context: TaskContext) async throws -> Int { number + addedValue }
    }

    struct Join: RunnableStep {
        static let name = "join"
        func run(_ numbers: [Int], _ context: TaskContext) async throws -> String { "\(numbers)" }
    }

    struct Length: WorkflowStep {
        typealias Input = String
        typealias Output = Int
        static let name = "length"
    }

    struct Reject: RunnableStep {
        static let name = "reject"
        func run(_ number: Int, _ context: TaskContext) async throws { throw ExceptionRecord.valueError("\(number)") }
    }

    struct Idle: RunnableTask {
        static let name = "idle"
        func run(_ context: TaskContext) async throws {}
    }

    struct Delegate: RunnableTask {
        static let name = "delegate"
        func run(_ context: TaskContext) async throws -> Int {
            throw try context.replace(with: Workflow(Number(value: 1)).then(Plus(addedValue: 2)))
        }
    }

    let worker = try! TestWorker { celery in
        celery.register(Number.self)
        celery.register(Plus.self)
        celery.register(Join.self)
        celery.register(Length.self) { _, text, _ in text.count }
        celery.register(Reject.self)
        celery.register(Idle.self)
        celery.register(Delegate.self)
    }
    let one = Workflow(Number(value: 1))

    @Test func aChainPassesEachResultOn() async throws {
        #expect(try await worker.run(one.then(Plus(addedValue: 2)).then(Plus(addedValue: 3))) == 6)
        #expect(try await worker.run(one.then(Workflow(Plus(addedValue: 2)).then(Plus(addedValue: 4)))) == 7)
        #expect(try await worker.run(Workflow(Delegate()).then(Plus(addedValue: 1))) == 4)
    }

    @Test func aTaskIgnoresThePreviousResult() async throws {
        #expect(try await worker.run(one.then(Idle()).then(Number(value: 5))) == 5)
        #expect(try await worker.run(one.then(Idle()).then(one)) == 1)
        #expect(try await worker.run(one.then(one)) == 1)
        #expect(try await worker.run(WorkflowGroup([Idle(), Idle()]).then(Number(value: 5))) == 5)
        try await worker.run(one.then(all: [Idle(), Idle()]))
    }

    /// Celery's chains treat groups of no task and of one task specially.
    @Test(arguments: 0...3) func aGroupAlwaysGivesAnArray(size: Int) async throws {
        let steps = (0..<size).map { Plus(addedValue: $0) }
        let sums = (0..<size).map { $0 + 1 }
        let first = WorkflowGroup(sums.map { Number(value: Double($0)) })
        #expect(try await worker.run(first) == sums)
        #expect(try await worker.run(first.then(Join())) == "\(sums)")
        #expect(try await worker.run(one.then(all: steps)) == sums)
        #expect(try await worker.run(one.then(all: steps).then(Join())) == "\(sums)")
        #expect(try await worker.run(one.then(Plus(addedValue: 0)).then(all: steps)) == sums)

        let length = "\(sums)".count
        let again = (0..<size).map { $0 + length }
        for start in [first.then(Join()), one.then(all: steps).then(Join())] {
            #expect(try await worker.run(start.then(Length())) == length)
            #expect(try await worker.run(start.then(Length()).then(all: steps)) == again)
            #expect(try await worker.run(start.then(Length()).then(all: steps).then(Join())) == "\(again)")
        }
    }

    @Test(arguments: 0...2, 0...2) func aGroupCanHoldChainsAndChords(size: Int, innerSize: Int) async throws {
        let steps = (0..<innerSize).map { Plus(addedValue: $0) }
        let member = Workflow(Plus(addedValue: 9)).then(all: steps).then(Join()).then(Length())
        let lengths = Array(repeating: "\((0..<innerSize).map { $0 + 10 })".count, count: size)
        let group = one.then(all: Array(repeating: member, count: size))
        #expect(try await worker.run(group) == lengths)
        #expect(try await worker.run(group.then(Join())) == "\(lengths)")
    }

    @Test func itSendsTheSameMessagesAsAnUntypedCanvas() throws {
        let step = Signature("plus", kwargs: ["added_value": 2])
        let untyped = try chain(Number(value: 1).si, chord([step, step], Signature("join")))
        #expect(try one.then(all: [Plus(addedValue: 2), Plus(addedValue: 2)]).then(Join()).signature == untyped)
    }

    @Test func aStepIsAlsoATask() async throws {
        #expect(try await worker.run(Plus(addedValue: 2).with(input: 1)) == 3)
        #expect(try Plus(addedValue: 2).with(input: 1).s == Signature("plus", args: [1], kwargs: ["added_value": 2]))
        #expect(try await worker.run("plus", args: [1, 2]) == 3)
        #expect(try await worker.run("plus", kwargs: ["added_value": 2, "start_value": 1]) == 3)
    }

    @Test func aPropertyCannotHaveTheNameOfTheInput() async throws {
        struct Clash: WorkflowStep {
            typealias Input = Int
            static let name = "clash"
            var input = 1
        }
        await #expect(throws: CeleryError.self) { try await worker.celery.send(one.then(Clash())) }
        await #expect(throws: CeleryError.self) { try await worker.celery.send(Clash().with(input: 2)) }
    }

    @Test(arguments: 0...2) func aFailureBeforeAGroupIsItsResult(size: Int) async throws {
        let group = one.then(Reject()).then(Idle()).then(all: Array(repeating: Number(value: 1), count: size))
        let result = try await worker.celery.send(group.onError(Number(value: 42)))
        #expect(try await worker.runWaiting().count { $0.ending == .succeeded(42) } == 1)
        let failure = await #expect(throws: TaskFailure.self) { try await result.value(timeout: .seconds(30)) }
        #expect(failure?.exception?.type == "ValueError")
    }

    @Test func aFailureBeforeAnUntypedGroupEndsItsMembers() async throws {
        let failing = try one.then(Reject()).signature
        let work = try chain(failing, group(Number(value: 1).s, Number(value: 2).s))
        let result = try await worker.celery.send(work)
        _ = try await worker.runWaiting()
        #expect(try await result.isReady())
        await #expect(throws: TaskFailure.self) { try await result.value(timeout: .seconds(30)) }
    }

    @Test func optionsApplyToTheLastTask() async throws {
        let work = one.then(all: [Plus(addedValue: 1), Plus(addedValue: 2)]).then(Join()).set(queue: "last")
        try await worker.celery.send(work)
        let sent = try await worker.runWaiting().flatMap(\.sent)
        #expect(sent.filter { $0.queue == "last" }.map(\.name) == ["join"])
    }

    @Test func aFailureEndsTheChainAndRunsItsErrback() async throws {
        let work = one.then(Reject()).then(Idle()).onError(Number(value: 42))
        let result = try await worker.celery.send(work)
        let endings = try await worker.runWaiting().map(\.ending)
        #expect(endings.filter { $0 == .succeeded(42) }.count == 1)
        #expect(!endings.contains(.succeeded(nil)))
        let failure = await #expect(throws: TaskFailure.self) { try await result.value(timeout: .seconds(1)) }
        #expect(failure?.exception?.type == "ValueError")
    }
}
