import CeleryProtocol
import ChardAIClients
import Testing

@testable import ChardInference

@Suite struct ConversationTests {
    /// Runs one task against a model for which every message has 10 tokens.
    @discardableResult
    private func say(
        _ new: [ChatMessage],
        in conversation: inout Conversation,
        budget: Int = 1000,
        context: Int = .max,
        limit: InferenceError = .refused(instance: "i", message: "the input length exceeds the context length"),
        callsTool: Bool = false
    ) async throws -> (step: ConversationStep, sent: [String]) {
        var sent: [String] = []
        let preferred = conversation.instance
        let request = ModelRequest(model: "m", input: .messages(new))
        let step = try await ConversationStep(request, after: conversation, budget: budget, taskID: "t") { request in
            guard case .messages(let messages) = request.input, messages.count * 10 <= context else {
                throw limit
            }
            #expect(request.preferredInstance == preferred)
            sent = messages.map(\.content)
            var completion = ModelCompletion(
                text: "re \(sent.last ?? "")",
                finishReason: "stop",
                promptTokens: messages.count * 10,
                answerTokens: 10
            )
            if callsTool { completion.toolCalls = [ToolCall(id: "c", name: "f", arguments: ["b": "1", "a": "2"])] }
            return KeptCompletion(completion: completion, instance: "i", upstreamMicroseconds: 0)
                .answer("m", isShared: false)
        }
        step.apply(to: &conversation)
        return (step, sent)
    }

    private func user(_ text: String) -> [ChatMessage] { [ChatMessage(.user, text)] }

    @Test func theHistoryIsSentAndCountedAsTheServerCountsIt() async throws {
        var conversation = Conversation()
        try await say(user("a"), in: &conversation)
        #expect(try await say(user("b"), in: &conversation).sent == ["a", "re a", "b"])
        #expect(conversation.exchanges.map(\.tokens) == [20, 20])
        #expect(conversation.instance == "i")
    }

    @Test func theHistoryNeverExceedsTheBudgetAndIsNotTrimmedAtEveryTurn() async throws {
        var conversation = Conversation()
        var dropped: [Int] = []
        for number in 0..<9 {
            let (step, sent) = try await say(user("\(number)"), in: &conversation, budget: 80)
            #expect((sent.count - 1) * 10 <= 80 && step.sent.tokens == (sent.count - 1) * 10)
            dropped.append(step.droppedMessages)
        }
        #expect(dropped == [0, 0, 0, 0, 0, 4, 0, 4, 0])
    }

    @Test func instructionsStayUntilTheyAreReplaced() async throws {
        var conversation = Conversation()
        try await say([ChatMessage(.system, "old")] + user("a"), in: &conversation)
        #expect(try await say(user("b"), in: &conversation, budget: 0).sent == ["old", "b"])
        let sent = try await say([ChatMessage(.system, "new")] + user("c"), in: &conversation).sent
        #expect(sent == ["new", "b", "re b", "c"])
        await #expect(throws: InferenceError.self) { try await say([ChatMessage(.system, "x")], in: &conversation) }
    }

    @Test func aToolResultIsNeverSeparatedFromItsCall() async throws {
        var conversation = Conversation()
        try await say(user("a"), in: &conversation)
        try await say(user("b"), in: &conversation, callsTool: true)
        #expect(try await say([ChatMessage(.tool, "5")], in: &conversation, budget: 0).sent == ["b", "re b", "5"])
        #expect(try await say(user("c"), in: &conversation, budget: 39).sent == ["c"])
    }

    @Test func aSmallContextDropsMoreButAnOversizedMessageChangesNothing() async throws {
        var conversation = Conversation()
        for text in ["a", "b", "c", "d"] { try await say(user(text), in: &conversation) }
        let before = conversation
        await #expect(throws: InferenceError.self) { try await say(user("e"), in: &conversation, context: 5) }
        #expect(conversation == before)
        let (step, sent) = try await say(user("e"), in: &conversation, context: 30)
        #expect(sent == ["d", "re d", "e"] && step.droppedMessages == 6)
    }

    @Test func concurrentStepsAreBothRecorded() async throws {
        var first = Conversation()
        var second = Conversation()
        try await say(user("a"), in: &first)
        try await say(user("b"), in: &second).step.apply(to: &first)
        #expect(first.messages.map(\.content) == ["a", "re a", "b", "re b"])
    }

    @Test func aStepIsNotRecordedInADeletedOrRestartedConversation() async throws {
        var old = Conversation()
        var deleted = Conversation()
        var restarted = Conversation()
        try await say([ChatMessage(.system, "rules")] + user("secret"), in: &old)
        try await say(user("again"), in: &restarted)
        let step = try await say(user("b"), in: &old).step
        let before = restarted
        let applied = [step.apply(to: &deleted), step.apply(to: &restarted)]
        #expect(applied == [false, false] && deleted == Conversation() && restarted == before)
    }

    @Test func aConcurrentStepDoesNotRestoreReplacedInstructions() async throws {
        var first = Conversation()
        try await say([ChatMessage(.system, "old")] + user("a"), in: &first)
        var second = first
        try await say([ChatMessage(.system, "new")] + user("b"), in: &first)
        try await say(user("c"), in: &second).step.apply(to: &first)
        #expect(first.system.map(\.content) == ["new"] && first.exchanges.count == 3)
    }

    @Test(
        arguments: [
            .promptTooLarge(bytes: 2, limit: 1),
            .refused(instance: "i", message: "\(InferenceError.bodyTooLarge): <html>"),
            .refused(instance: "i", message: "At most 1 image(s) may be provided in one request."),
        ] as [InferenceError]
    )
    func everyLimitDropsHistory(limit: InferenceError) async throws {
        var conversation = Conversation()
        for text in ["a", "b"] { try await say(user(text), in: &conversation) }
        #expect(try await say(user("c"), in: &conversation, context: 30, limit: limit).sent == ["b", "re b", "c"])
    }

    @Test func shrinkingKeepsTheLastTurn() async throws {
        var conversation = Conversation()
        for text in ["a", "b", "c"] { try await say(user(text), in: &conversation) }
        while conversation.dropOlderHalf() {}
        #expect(conversation.messages.map(\.content) == ["c", "re c"])
    }

    @Test(arguments: [
        #"{"a": [{"__type__": "x", "__value__": 1}]}"#, #"{"__type__": 1, "__value__": "1", "__type__": "decimal"}"#,
    ])
    func toolCallsThatCeleryCannotCarryAreRejected(text: String) async throws {
        var completion = ModelCompletion(text: "", finishReason: "tool_calls")
        completion.toolCalls = [ToolCall(id: "c", name: "f", arguments: try CeleryValue(plainJSON: Array(text.utf8)))]
        let request = ModelRequest(model: "m", input: .messages(user("a")))
        #expect(request.problem(with: completion)?.contains("Celery reserves") == true)
        var conversation = Conversation()
        await #expect(throws: InferenceError.self) { try await say([completion.message], in: &conversation) }
        #expect(CeleryValue.array([.double(.infinity)]).unstorablePart() != nil)
    }

    @Test func itSurvivesStorage() async throws {
        var conversation = Conversation()
        try await say([ChatMessage(.system, "s")] + user("a"), in: &conversation, callsTool: true)
        let stored = try Conversation(CeleryValue(plainJSON: conversation.json.plainJSON))
        #expect(stored == conversation)
        #expect(stored.answer(at: 0, model: "m").completion.message == conversation.messages.last)
    }

    @Test(arguments: [
        "1", "{}", #"{"exchanges": [1]}"#, #"{"exchanges": [{"tokens": 9223372036854775807, "messages": []}]}"#,
    ])
    func otherDataIsRejected(text: String) {
        #expect(throws: InferenceError.self) { try Conversation(CeleryValue(plainJSON: Array(text.utf8))) }
    }

    @Test(arguments: [(4, 1), (5, 0)])
    func theInstanceWithTheConversationIsPreferredWithinLimits(outstanding: Int, chosen: Int) {
        let candidates: [InstanceChoice.Candidate] = [
            .init(number: 0, outstanding: 0), .init(number: 1, outstanding: outstanding),
        ]
        #expect(InstanceChoice.among(candidates, turn: 0, preferred: 1) == chosen)
    }
}
