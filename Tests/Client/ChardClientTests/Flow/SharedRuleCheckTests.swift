import Testing

@testable import ChardEngine
@testable import ChardSettings

struct SharedRuleCheckTests {
    private func problem(_ options: TaskOptions...) -> String {
        let tasks = zip(["a", "b"], options).map { (name: $0, rules: FlowRules($1, nil)) }
        do { try SharedRuleCheck.check(tasks) } catch { return "\(error)" }
        return ""
    }

    @Test func tasksThatShareANameMustAgreeOnItsLimit() {
        let crm = TaskOptions(throttle: Throttle("10/s", "5/h", name: "crm", key: "account"))
        #expect(problem(crm, TaskOptions(throttle: Throttle("5/60m", "10/s", name: "crm", key: "owner"))).isEmpty)
        #expect(problem(crm, TaskOptions(throttle: Throttle("1/s", name: "mail"))).isEmpty)
        #expect(
            problem(crm, TaskOptions(throttle: Throttle("10/s", name: "crm", key: "account")))
                .contains("the tasks a and b share the throttle \"crm\"")
        )
        let one = ConcurrencyLimit(1, name: "gpu")
        let two = ConcurrencyLimit(2, name: "gpu")
        #expect(problem(TaskOptions(concurrency: one), TaskOptions(concurrency: two)).contains("make them equal"))
    }

    @Test(arguments: [
        (TaskOptions(throttle: Throttle("1/s", name: "a b")), "the name \"a b\""),
        (TaskOptions(throttle: Throttle("1/m", "2/60s")), "two rates with one period"),
        (TaskOptions(throttle: Throttle("10/s", "5/h", cost: 6)), "not 6"),
        (TaskOptions(throttle: Throttle("10/s", cost: -1)), "not -1"),
        (TaskOptions(fair: Fairness()), "fair needs a key"),
        (TaskOptions(fair: Fairness(key: "customer", weights: ["a": 0])), "weights from"),
        (TaskOptions(fair: Fairness(key: "customer", weights: ["a": .nan])), "weights from"),
    ])
    func aWrongOptionInSwiftCodeIsRejected(options: TaskOptions, text: String) {
        #expect(problem(options).contains(text))
    }
}
