import ChardAITesting
import Foundation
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
        for article in articles { try await stores.tenant(7).put(article, key: article.key) }
        #expect(try await worker.run(Reindex(tenantID: 7)) == 2)
        #expect(try await stores.tenant(7).articles.search("monthly invoices", limit: 1).map(\.id) == ["invoice"])
    }

    @Test func editsAnArticle() async throws {
        _ = try await worker.run(AddArticles(tenantID: 7, articles: articles))
        _ = try await worker.run(EditArticle(tenantID: 7, articleID: "invoice", paragraph: "Pay by card."))
        let stored = try await stores.tenant(7).get(Article.self, key: "article/invoice")
        #expect(stored?.text == "Invoices are sent each month.\nPay by card.")
        #expect(try await stores.tenant(7).articles.search("pay by card", limit: 1).map(\.id) == ["invoice"])
    }

    @Test func aRetriedEditAddsItsParagraphOnce() async throws {
        let edit = EditArticle(tenantID: 7, articleID: "invoice", paragraph: "Pay by card.")
        try await TestStores.checkRetries(of: edit, register: HelpdeskWorker.register) { stores in
            for article in articles { try await stores.tenant(7).put(article, key: article.key) }
        } comparing: { stores in
            try await stores.tenant(7).get(Article.self, key: "article/invoice")
        }
    }

    /// For example postgres://postgres@localhost/postgres.
    static let postgres = ProcessInfo.processInfo.environment["CHARD_TEST_POSTGRES_1"]

    @Test(.enabled(if: postgres != nil)) func averagesTheTenantsOwnRatings() async throws {
        let migrations = URL(filePath: "../../migrations", relativeTo: URL(filePath: #filePath)).path
        try await TestStores.withPostgres(#require(Self.postgres), migrations: migrations) { stores in
            let worker = try TestWorker(stores: stores, register: HelpdeskWorker.register)
            for tenant in [7, 8] {
                _ = try await worker.run(AddArticles(tenantID: tenant, articles: articles))
                _ = try await worker.run(RateArticle(tenantID: tenant, articleID: "invoice", stars: 5))
            }
            let ratings = try await worker.run(RateArticle(tenantID: 7, articleID: "invoice", stars: 2))
            #expect(ratings == RateArticle.Ratings(count: 2, average: 3.5))
        }
    }

    @Test func reportsATenantWithoutArticles() async throws {
        #expect(try await worker.run(CheckTenant(tenantID: 7)) == ["has_articles": false])
    }
}
