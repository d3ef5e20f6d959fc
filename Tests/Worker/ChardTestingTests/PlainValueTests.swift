import CeleryWorker
import ChardTesting
import Foundation
import Testing

struct PlainValueTests {
    enum Size: String, Codable, CeleryValueConvertible { case small }

    struct Page: Codable, Equatable { var pageNumber: Int }

    struct Describe: RunnableTask {
        static let name = "describe"
        static let parameterStyle = ParameterStyle.snakeCase
        var tenantID: Int
        var firstPage: Page?

        func run(_ context: TaskContext) async throws -> String {
            guard context.retries > 0 || tenantID != 0 else { throw try context.retry(with: Describe(tenantID: 1)) }
            return "\(tenantID) \(firstPage?.pageNumber ?? 0)"
        }
    }

    let worker = try! TestWorker { $0.register(Describe.self) }

    @Test(arguments: [
        "tenantID": "tenant_id", "articleIDs": "article_ids", "imageURLString": "image_url_string", "x": "x",
        "sha256Sum": "sha256_sum", "URL": "url", "userIDsByName": "user_ids_by_name", "already_Snake": "already_snake",
        "größeInCM": "größe_in_cm", "isAUser": "is_a_user",
    ])
    func snakeCase(property: String, parameter: String) {
        #expect(ParameterStyle.snakeCase.parameter(property) == parameter)
    }

    @Test func snakeCaseAppliesToParametersAndNotToNestedValues() async throws {
        let task = Describe(tenantID: 7, firstPage: Page(pageNumber: 2))
        #expect(try task.s.kwargs == ["tenant_id": 7, "first_page": ["pageNumber": 2]])
        #expect(try await worker.run(task) == "7 2")
        #expect(try Describe.bind(.values(args: [], kwargs: ["tenant_id": 7], embed: nil)).tenantID == 7)
        #expect(try await worker.run(Describe(tenantID: 0)) == "1 0")
        try await worker.celery.send(task)
        #expect(try worker.waiting.first?.task(as: Describe.self).firstPage == task.firstPage)
    }

    @Test func anErrorNamesTheParameterAsItsSenderKnowsIt() async throws {
        let failure = await #expect(throws: TaskFailure.self) { try await worker.run("describe") }
        #expect(failure?.description.contains("'tenant_id'") == true)
    }

    @Test func signaturesTakeVariables() throws {
        let id = 7
        let names = ["a", "b"]
        let missing: String? = nil
        let signature = Describe.s(id, "r-\(id)", names, missing, Size.small, ["n": id], 1.5)
        #expect(signature.args == [7, "r-7", ["a", "b"], nil, "small", ["n": 7], 1.5])
        #expect(Signature("a", args: [id], kwargs: ["n": id]) == Signature("a", args: [7], kwargs: ["n": 7]))
        #expect(Describe.map([id]) == Describe.map([7]))
        #expect(Describe.si(id).isImmutable)
        #expect(Describe.s().stamped(["tenant": id]) == Describe.s().stamped(["tenant": 7]))
    }

    /// Programs from before the overloads for variables must send the same messages.
    @Test func literalsKeepTheirTypesAndTheirOrder() async throws {
        let args: [CeleryValue] = [[1, 2.5]]
        let kwargs: CeleryMap = ["z": ["top_k": 40, "heat": 0.5], "a": ["y": 1, "x": 2]]
        let expected = Signature("echo", args: args, kwargs: kwargs)
        let written = Signature(
            "echo",
            args: [[1, 2.5]],
            kwargs: ["z": ["top_k": 40, "heat": 0.5], "a": ["y": 1, "x": 2]]
        )
        #expect(written == expected)
        let onlyKeywords = Signature("echo", kwargs: ["z": ["top_k": 40, "heat": 0.5], "a": ["y": 1, "x": 2]])
        #expect(onlyKeywords.kwargs == kwargs)
        let onlyArguments = Signature("echo", args: [[1, 2.5]])
        #expect(onlyArguments.args == args)
        let positional = Describe.s([1, 2.5])
        #expect(positional.args == args)
        let mapped = Describe.map([1, 2.5])
        #expect(mapped == Describe.map([CeleryValue.int(1), .double(2.5)]))
        let stamped = expected.stamped(["z": ["top_k": 40, "heat": 0.5], "a": ["y": 1, "x": 2]])
        #expect(stamped == expected.stamped(kwargs))

        let celery = worker.celery
        try await celery.send(
            "echo",
            args: [[1, 2.5]],
            kwargs: ["z": ["top_k": 40, "heat": 0.5], "a": ["y": 1, "x": 2]]
        )
        try await celery.send("echo", args: args, kwargs: kwargs)
        try await celery.send("echo", args: [[1, 2.5]])
        try await celery.send("echo", args: args)
        try await celery.send("echo", kwargs: ["z": ["top_k": 40, "heat": 0.5], "a": ["y": 1, "x": 2]])
        try await celery.send("echo", kwargs: kwargs)
        let sent = worker.waiting.map { $0.message.argsRepr + $0.message.kwargsRepr }
        #expect([sent[0], sent[2], sent[4]] == [sent[1], sent[3], sent[5]])
    }

    @Test func aValueIsConvertedAsItIsEncoded() throws {
        let values: [any CeleryValueConvertible & Encodable] = [
            Date(timeIntervalSince1970: 1.5), UUID(), Decimal(12), Data([1]), URL(string: "https://a.example/b")!,
            Float(0.1), UInt64.max, true,
        ]
        for value in values { #expect(try CeleryEncoder().encode(value) == value.celeryValue) }
    }

    @Test func aTaskIsCalledByNameWithVariables() async throws {
        let id = 7
        #expect(try await worker.run("describe", args: [id], kwargs: ["first_page": Page(pageNumber: 3)]) == "7 3")
        await #expect(throws: ExceptionRecord.self) { try await worker.celery.send("describe", args: [id, (1, 2)]) }
        #expect(worker.waiting.isEmpty)
    }
}
