import ChardAITesting
import Testing

@testable import helpdesk_worker

struct HelpdeskTests {
    let stores = TestStores { prompt in prompt.contains("Settings") ? "Open Settings." : "I do not know." }
    let worker: TestWorker
    let articles = [
        Article(id: "invoice", title: "Invoices", text: "Invoices are sent each month."),
        Article(id: "password", title: "Passwords", text: "Change your password in Settings."),
    ]

    init() throws { worker = try TestWorker(stores: stores, register: HelpdeskWorker.register) }

    @Test func answersFromTheTenantsOwnArticles() async throws {
        #expect(try await worker.run(AddArticles(tenantID: 7, articles: articles)) == 2)
        let reply = try await worker.run(Answer(tenantID: 7, question: "How do I change my password?", model: "any"))
        #expect(reply.text == "Open Settings.")
        #expect(reply.sources.first == "password")
        #expect(try await worker.run(Answer(tenantID: 8, question: "My password?", model: "any")).sources.isEmpty)
    }

    @Test func reindexesStoredArticles() async throws {
        try await stores.tenant(7).insert(articles.map { ArticleRow(article: $0) })
        #expect(try await worker.run(Reindex(tenantID: 7)) == 2)
        #expect(try await stores.tenant(7).articles.search("monthly invoices", limit: 1).map(\.id) == ["invoice"])
    }

    @Test func reportsATenantWithoutArticles() async throws {
        #expect(try await worker.run(CheckTenant(tenantID: 7)) == ["has_articles": false])
    }
}
