import Synchronization
import Testing

@testable import ChardRedis

struct RedisDenialTests {
    @Test(arguments: [
        (
            "NOPERM this user has no permissions to access one of the keys used as arguments",
            "EVALSHA 1f 2 {chard}_chard-a:7 {chard}_celery-b secret", "~{chard}_celery-* or ~{chard}_chard-*)"
        ),
        ("NOPERM No permissions to access a key", "GET session:secret:data", "missing permission: ~session:*)"),
        ("NOPERM User a has no permissions to access the 'b-secret' key", "GET b-secret", "permission: ~b-*)"),
        ("NOPERM No permissions to access a key", "LLEN orders", "missing permission: ~orders*)"),
        ("NOPERM No permissions to access a channel", "PUBLISH celery-secret 1", "missing permission: &celery-*)"),
        ("NOPERM No permissions to access a channel", "PSUBSCRIBE app*", "missing permission: &app*)"),
        ("NOPERM this user has no permissions to run the 'client|id' command", "CLIENT ID", ": +client|id)"),
        (
            "ERR The user executing the script can't run this command or subcommand script: 1f, on @user_script:2.",
            "EVALSHA 1f 1 chard-a", "subcommand (Redis names the missing permission in ACL LOG)"
        ),
        (
            "ERR ACL failure in script: User a has no permissions to run the 'hset' command script: 1f, on @user_script:2.",
            "EVALSHA 1f 1 chard-a", "'hset' command (Redis names the missing permission in ACL LOG)"
        ),
    ])
    func namesTheMissingRuleAndNoData(line: String, command: String, end: String) {
        let error = RedisServerError(line: line)
        #expect(RedisDenial.isDenial(error))
        let denial = RedisDenial(error, command: command.split(separator: " ").map { Array($0.utf8)[...] })
        #expect(denial.error.code == "NOPERM")
        #expect(denial.error.message.hasSuffix(end), "\(denial.error)")
        #expect(!denial.error.message.contains("secret"))
    }
}

@Suite(.enabled(if: RedisTestServer.isInstalled, "redis-server is not installed"))
struct RedisDenialReportTests {
    @Test func deniedKeysAreReportedButOptionalCommandsAreNot() async throws {
        try await RedisTestServer.run(["--user", "default", "on", "nopass", "~own:*", "+@all", "-info"]) { server in
            let reported = Mutex<[String]>([])
            let options = RedisClientOptions(timeout: .seconds(60)) { error in
                reported.withLock { $0.append("\(error)") }
            }
            let client = RedisClient(url: server.url, options: options)
            defer { client.close() }
            let replies = try await client.pipeline([
                RedisCommand("GET", "own:1"), RedisCommand("INFO"), RedisCommand("GET", "other:1"),
            ])
            #expect(replies[0] == .null)
            #expect(replies[1].firstError?.message.hasSuffix("(missing permission: +info)") == true)
            #expect(reported.withLock { $0.map { $0.hasSuffix("(missing permission: ~other:*)") } } == [true])
        }
    }
}
