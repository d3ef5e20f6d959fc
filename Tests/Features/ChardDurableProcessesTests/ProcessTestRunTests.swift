import CeleryProtocol
import OrderedCollections
import Testing

@testable import ChardDurableProcesses

/// Runs the text of a test file on definitions.
func runProcessTests(_ text: String, on definitions: String..., limit: Int = 5000) throws -> [ProcessTestResult] {
    let library = try definitions.map { try DefinitionFile.read($0, file: "p.yaml") }
    return try ProcessTestFile(text, file: "t.yaml").cases(with: library).map { $0.run(limit: limit) }
}

@Suite struct ProcessTestRunTests {
    private static let order = """
        process: order
        version: 1.0.0
        input: {n: {type: int, default: 7}}
        steps:
          reserve: {task: shop.reserve, args: ["{{input.n}}"], queue: stock, undo: {task: shop.release}}
          charge: {task: shop.charge, after: reserve, within: 1m, undo: {task: shop.refund}}
          ship: {process: shipping, input: {n: "{{input.n}}"}, after: charge}
          mail: {task: mail.send, after: ship, retries: 2, backoff: 1h}
        output: {label: "{{ship.result}}", n: "{{input.n}}"}
        """
    private static let shipping = """
        process: shipping
        version: 1.0.0
        input: {n: int}
        steps:
          label: {task: post.label, undo: {task: post.void}}
          taken: {wait: {signal: taken}, after: label}
        output: "{{label.result}}"
        """

    private func run(_ body: String) throws -> ProcessTestResult {
        try runProcessTests("process: order\ncases:\n  one: {\n    \(body)}", on: Self.order, Self.shipping)[0]
    }

    private func failures(_ body: String) throws -> [String] { try run(body).failures.map(\.text) }

    @Test func subprocessesRunTheirDefinitions() throws {
        let body = """
            stubs: {shipping/label: {result: L1, takes: 5s}}, events: [{at: 2d, signal: taken, in: shipping}],
                expect: {output: {n: 7.0, label: L1}, elapsed: 2d,
                calls: [{task: shop.reserve, args: [7], queue: stock},
                shop.charge, {process: shipping, input: {n: 7}}, post.label, {task: mail.send, at: 2d}]}
            """
        #expect(try failures(body) == [])
    }

    @Test func aFailureCompensatesSubprocessesInReverse() throws {
        let result = try run(
            "stubs: {mail: {error: down, type: smtp.Down}}, events: [{signal: taken, in: shipping}],"
                + " expect: {status: failed, error: down, error_type: Down, elapsed: 3h, steps: {ship: undone}}"
        )
        #expect(result.failures == [])
        #expect(result.calls.map(\.target).suffix(4) == ["mail.send", "post.void", "shop.refund", "shop.release"])
    }

    @Test func everyUnmetExpectationIsReported() throws {
        let body = """
            stubs: {ship: {result: L1}}, expect: {status: failed, output: 1, error: x, error_type: X, elapsed: 1s,
                steps: {mail: skipped}, calls: [{task: shop.reserve, args: [8]}]}
            """
        #expect(
            try failures(body) == [
                "expected status failed, got completed", #"expected output 1, got {"label": "L1", "n": 7}"#,
                #"expected error containing "x", got none"#, "expected error_type X, got none",
                "expected step mail to be skipped, got done", "expected elapsed 1s, got 0s",
                "expected call 1 to be shop.reserve with args [8], got [7]",
            ]
        )
    }

    @Test(arguments: [
        ("[]", "expected no call 1, got shop.reserve(7)"),
        ("[shop.charge]", "expected call 1 to be shop.charge, got shop.reserve"),
        (
            "[shop.reserve, shop.charge, shipping, mail.send, shop.refund]",
            "expected call 5 to be shop.refund, got no further call"
        ),
    ])
    func callsMustMatchCompletely(calls: String, failure: String) throws {
        #expect(try failures("stubs: {shipping: {}}, expect: {calls: \(calls)}") == [failure])
    }

    @Test func aProcessThatWaitsForeverSaysWhatFor() throws {
        let result = try run("")
        #expect(result.waiting.last == "step ship/taken is waiting for the signal taken")
        #expect(result.failures.first?.text.hasPrefix("expected status completed, got running; step ship is") == true)
        #expect(
            try run("stubs: {reserve: {never: true}}").waiting == ["step reserve is waiting for the task shop.reserve"]
        )
    }

    @Test func aLateSuccessIsCompensatedWithItsResult() throws {
        let result = try run("stubs: {charge: {result: c-1, takes: 1h}}, expect: {status: failed, elapsed: 1m}")
        #expect(result.failures == [])
        #expect(result.calls.last?.text == #"shop.refund("c-1")"#)
        #expect(result.calls.last?.fields["at"] == "1h")
    }

    @Test func aCompensationThatAlwaysFailsEndsAsStuck() throws {
        let stubs = "ship: {error: no}, charge.undo"
        let result = try run("stubs: {\(stubs): {error: down}}, expect: {status: stuck}")
        #expect(result.failures == [])
        #expect(result.waiting == ["the compensation of step charge keeps failing"])
        let errors = String(repeating: "{error: down}, ", count: 8)
        #expect(try failures("stubs: {\(stubs): [\(errors){}]}, expect: {status: failed}") == [])
        let skipped = "events: [{at: 1d, skip: charge}], expect: {status: failed, elapsed: 1d}"
        #expect(try failures("stubs: {\(stubs): {error: down}}, \(skipped)") == [])
    }

    @Test func aRejectedEventFailsTheCase() throws {
        #expect(
            try failures("stubs: {ship: {}}, events: [{at: 1s, skip: mail}]").first?.contains("was rejected") == true
        )
        #expect(
            try failures("stubs: {ship: {}}, events: [{signal: taken, in: shipping}]")
                == ["the event at 0s found no running subprocess shipping"]
        )
    }

    @Test func cancellingReachesTheSubprocess() throws {
        let result = try run("events: [{at: 1h, cancel: no longer needed}], expect: {status: cancelled, elapsed: 1h}")
        #expect(result.failures == [])
        #expect(result.calls.map(\.target).suffix(3) == ["post.void", "shop.refund", "shop.release"])
    }

    @Test func aMissingSubprocessMustBeStubbed() throws {
        let results = try runProcessTests("process: order\ncases: {a: {}, b: {stubs: {ship: {}}}}", on: Self.order)
        #expect(results[0].failures.first?.text.contains("stub the step") == true)
        #expect(results[1].isPassed)
    }

    @Test func theMostSpecificStubAnswersAndTheLastReplyRepeats() throws {
        let definition = """
            process: p
            version: 1.0.0
            steps: {all: {task: t, each: [0, 1, 2, 3]}, last: {task: t, after: all}}
            output: ["{{all.result}}", "{{last.result}}"]
            """
        let text = """
            process: p
            stubs: {t: {result: task}, all: {result: shared}}
            cases:
              one:
                stubs: {all: [{result: a}, {result: "{{b}}"}], "all[1]": {result: item}}
                expect: {output: [[a, item, "{{b}}", "{{b}}"], task]}
            """
        #expect(try runProcessTests(text, on: definition)[0].failures == [])
    }

    @Test func runawayRecursionEnds() throws {
        let definition = "process: p\nversion: 1.0.0\nsteps: {again: {process: p, each: [1, 2, 3, 4, 5]}}"
        let result = try runProcessTests("process: p\ncases: {a: {}}", on: definition, limit: 200)[0]
        #expect(result.failures.first?.text.contains("did not end within 200") == true)
    }

    @Test func aDryRunSuppliesWhatTheDefinitionReads() throws {
        let yaml = """
            process: p
            version: 1.0.0
            steps:
              find: {task: find}
              ask: {approval: boss, after: find}
              paid: {wait: {signal: paid}, after: ask}
              send: {task: send, each: "{{find.result.rows}}", args: ["{{item.id}}", "{{paid.result.sum}}"]}
            """
        let definition = try DefinitionFile.read(yaml, file: "p.yaml")
        func run(_ results: [(name: String, value: CeleryValue)]) throws -> ProcessTestResult {
            try ProcessTestCase(dryRunOf: definition, file: "p", others: [], input: [:], results: results, now: 0).run()
        }
        #expect(try run([]).calls.last?.text == #"send("<find.result.rows.0.id>", "<paid.result.sum>")"#)
        #expect(try run([("find", ["rows": [["id": 1]]]), ("paid", ["sum": 2])]).calls.last?.text == "send(1, 2)")
        #expect(throws: TemplateError.self) { try run([("fnid", 1)]) }
    }
}
