import ChardIO
import ChardPostgres
import Testing

struct PostgresEnvironmentTests {
    @Test(arguments: [
        ("postgres://app@a/shop", "shop_qa"), ("postgres://app@a", "app_qa"), ("postgres://a?dbname=b", "b_qa"),
    ])
    func renamesTheDatabase(url: String, database: String) throws {
        #expect(try PostgresURL(url, database: { $0 + "_qa" }).database == database)
    }

    @Test func changesNothingWithoutAnEnvironment() throws {
        #expect(try PostgresURL("postgres://app@a", database: { $0 }) == PostgresURL("postgres://app@a"))
    }

    @Test(arguments: ["postgres://a", "postgres://a/" + String(repeating: "x", count: 61)])
    func rejectsNamesThatEnvironmentsWouldShare(url: String) {
        #expect(throws: ConnectionURLError.self) { try PostgresURL(url, database: { $0 + "_qa" }) }
    }
}
