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
