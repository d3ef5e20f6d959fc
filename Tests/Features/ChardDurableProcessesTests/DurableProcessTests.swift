import CeleryProtocol
import Testing

@testable import ChardDurableProcesses

/// Definitions in code: the same as those in files.
struct DurableProcessTests {
    @Test func codeMakesWhatAFileMakes() throws {
        let yaml = """
            process: order
            version: 2.1.0
            description: "Sells: things"
            input: {order_id: int, amount: number, note: string?, tags: list, limit: {type: int, default: 5}}
            steps:
              reserve:  {task: shop.reserve_stock, args: ["{{input.order_id}}", "for {{input.note}}"], undo: {task: shop.release_stock}}
              approve:  {approval: {role: manager, within: 2d}, when: "({{input.amount}} > 1000) and ({{input.note}} != null)", after: reserve}
              charge:   {task: shop.charge_card, args: ["{{input.order_id}}"], kwargs: {fee: 1.5, twice: false}, queue: money,
                         after: [approve], retries: 3, backoff: 10s, within: 10m, undo: {task: shop.refund, args: ["{{result.receipt}}"]}}
              label:    {task: shop.label, args: ["{{item.name}}", "{{index}}"], each: "{{input.tags}}", at_once: 10, after: charge}
              rest:     {wait: 90s, after: charge}
              paid:     {wait: {signal: paid, within: 3d}, when: '{{charge.status}} in [''done'', "it''s"]'}
              ship:     {process: shipping, version: ^1, input: {order: "{{input.order_id}}", id: "{{process.id}}"}, after: [charge, rest]}
              tell:     {task: mail.send_receipt, args: ["{{charge.result.receipt}}"], after: ship, optional: true}
            output: "{{charge.result}}"
            """
        let order = try DurableProcess("order", "2.1.0") { process in
            process.summary = "Sells: things"
            let id = process.input("order_id", Int.self)
            let amount = process.input("amount", Double.self)
            let note = process.input("note", String?.self)
            let tags = process.input("tags", [String].self)
            process.input("limit", default: 5)

            let reserve = process.task("reserve", "shop.reserve_stock", [id, "for \(note)"]).undo("shop.release_stock")
            let approve = process.approval("approve", role: "manager", within: .seconds(2 * 86_400))
                .when(amount > 1000 && note != nil).after(reserve)
            let charge = process.task(
                "charge",
                "shop.charge_card",
                [id],
                kwargs: ["fee": 1.5, "twice": false],
                queue: "money"
            )
            .after(approve).retries(3, backoff: .seconds(10)).within(.seconds(600))
            .undo("shop.refund") { [$0.receipt] }
            process.task("label", "shop.label", [process.item.name, process.index]).each(tags, atOnce: 10).after(charge)
            let rest = process.wait("rest", for: .seconds(90)).after(charge)
            process.wait("paid", signal: "paid", within: .seconds(3 * 86_400)).when(
                charge.status.isIn(["done", "it's"])
            )
            let ship = process.start("ship", "shipping", version: "^1", input: ["order": id, "id": process.id])
                .after(charge, rest)
            process.task("tell", "mail.send_receipt", [charge.result.receipt]).after(ship).optional()
            process.output = charge.result
        }
        #expect(order.definition == (try DefinitionFile.read(yaml, file: "order.yaml")))
        #expect((try DefinitionFile.read(order.yaml, file: "again.yaml")) == order.definition)
        #expect(order.yaml.contains("  approve: {approval: {"))
    }

    @Test func branchesLoopsAndFinally() throws {
        let yaml = """
            process: order
            version: 3.0.0
            timeout: 1w
            input: {parts: list}
            steps:
              charge:   {task: shop.charge, args: ["{{ input.parts | length * 2 }}"], retries: 3, no_retry: Declined,
                         idempotent: true, catch: {Declined: invoice, "*": invoice}}
              invoice:  {task: shop.invoice, args: ["{{charge.error_type}}"]}
              approve:  {approval: manager}
              late:     {wait: 2d}
              decision: {first: [approve, late]}
              give_up:  {fail: "no decision for {{process.id}}", after: late}
              draft:    {task: doc.draft, args: ["{{loop.previous['a b']}}", "{{loop.round}}"]}
              review:   {approval: editor, after: draft, repeat: {from: draft, until: "{{result.approved}} == true", max: 3, every: 1m30s}}
              parts:    {process: part, each: "{{input.parts}}", at_once: 5, input: {item: "{{item}}"}}
            finally:
              unlock:   {task: shop.unlock, args: ["{{process.status}}", "{{process.error}}"]}
            """
        let order = try DurableProcess("order", "3.0.0") { process in
            process.timeout = .seconds(7 * 86_400)
            let parts = process.input("parts", [String].self)
            process.finally { process.task("unlock", "shop.unlock", [process.status, process.error]) }
            let charge = process.task("charge", "shop.charge", [process.expression("input.parts | length * 2")])
                .retries(3).noRetry("Declined").idempotent()
            let invoice = process.task("invoice", "shop.invoice", [charge.errorType])
            charge.catch("Declined", with: invoice).catch(with: invoice)
            let approve = process.approval("approve", role: "manager")
            let late = process.wait("late", for: .seconds(2 * 86_400))
            process.first("decision", of: approve, late)
            process.fail("give_up", "no decision for \(process.id)").after(late)
            let draft = process.task("draft", "doc.draft", [process.previous["a b"], process.round])
            process.approval("review", role: "editor").after(draft)
                .repeat(from: draft, every: .seconds(90), max: 3) { $0.approved == true }
            process.start("parts", "part", input: ["item": process.item]).each(parts, atOnce: 5)
        }
        let definition = try DefinitionFile.read(yaml, file: "order.yaml")
        #expect(order.definition == definition)
        #expect(definition.timeout == 604_800_000)
        #expect(definition["charge"]?.catches == [.init("Declined", step: "invoice"), .init("*", step: "invoice")])
        #expect(definition["charge"]?.noRetry == ["Declined"] && definition["charge"]?.isIdempotent == true)
        #expect(definition["decision"]?.work == .first(["approve", "late"]))
        let until = try Condition("{{ result.approved == true }}")
        #expect(definition["review"]?.loop == .init(until: until, limit: 3, every: 90_000, from: "draft"))
        #expect(definition["parts"]?.each == .init(try Template("{{input.parts}}"), atOnce: 5))
        #expect(definition.steps.filter(\.isFinally).map(\.name) == ["unlock"])
    }

    /// A program republishes its definitions at each start, so their text must not change with an upgrade.
    @Test func releasedProgramsKeepTheirText() throws {
        let process = try DurableProcess("p", "1.0.0") { process in
            let n = process.input("n", default: 5)
            process.task("loop", "t", [n, ["k": [1.5]]]).when(n > 1).retries(0).undo("u") { [$0["a.b"][0]] }
        }
        #expect(
            process.yaml == """
                process: "p"
                version: "1.0.0"
                input: {"n": {"type": "int", "default": 5}}
                steps:
                  loop: {task: "t", args: ["{{input.n}}", {"k": [1.5]}], when: "{{input.n}} > 1", retries: 0, backoff: "1s", undo: {"task": "u", "args": ["{{result.a.b.0}}"]}}

                """
        )
        #expect(process.definition.language == .first)
    }

    @Test func datesKeepTheirType() throws {
        let dates: [CeleryValue] = [.date("2026-03-01"), .datetime("2026-03-01T08:00:00+00:00")]
        let process = try DurableProcess("p", "1.0.0") { $0.task("a", "t", dates) }
        #expect(process.definition.language == .second)
        #expect(process.definition["a"]?.work == .task(TaskDefinition("t", args: .constant(.array(dates)))))
    }

    private static let line = #line
    private static func wrong() throws -> DurableProcess {
        try DurableProcess("p", "1.0.0") { process in
            let a = process.task("a", "t").when(process.input("n", String.self) == "both ' and \"")
            process.task("a b", "t").after(a)
            process.task("c", "t", ["{{nobody.result}}"])
        }
    }

    @Test func whatIsWrongIsToldWithItsPlaceInTheProgram() throws {
        let error = #expect(throws: DefinitionProblems.self) { try Self.wrong() }
        let problems = error?.problems ?? []
        #expect(problems.map { ($0.line ?? 0) - Self.line } == [3, 4, 5], "\(problems)")
        #expect(Set(problems.map(\.file)) == ["ChardDurableProcessesTests/DurableProcessTests.swift"])
        #expect(throws: DefinitionProblems.self) { try DurableProcess("p", "1") { $0.task("a", "t") } }
        #expect(throws: DefinitionProblems.self) { try DurableProcess("p", "1.0.0") { _ in } }
        let twice = #expect(throws: DefinitionProblems.self) {
            try DurableProcess("p", "1.0.0") { process in
                process.task("a", "t")
                process.task("a", "t")
            }
        }
        #expect(twice?.description.contains("duplicate key a") == true)
    }

    @Test func oddTextsStayTexts() throws {
        let odd = "a: {b}, #c 'd' \"e\" \\ é 😀 \u{2028}\n\t- true"
        let process = try DurableProcess("p", "1.0.0") { process in
            process.summary = odd
            process.task("true", "t", [odd, "true", "5", nil as Int?, [1, 2], ["k: {": odd]])
        }
        #expect(process.definition.summary == odd)
        guard case .task(let task) = process.definition["true"]?.work else { throw TemplateError("no task") }
        #expect(task.args == .constant([.string(odd), "true", "5", nil, [1, 2], ["k: {": .string(odd)]]))
    }
}
