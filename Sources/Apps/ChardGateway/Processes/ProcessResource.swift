import CeleryWorker
import ProcessEngine

/// A durable process as clients see it. The results of its steps are internal; the definition's output is its interface.
enum ProcessResource {
    static let status = Schema.named(
        "ProcessStatus",
        "A process has ended when it is `completed`, `failed`, `cancelled` or `undone`.",
        .choice(ProcessState.Status.allCases.map(\.rawValue))
    )

    private static let summaryProperties: [Schema.Property] = [
        .required("id", .string(), "The ID of the process."),
        .required("process", .string(), "The name of its definition."),
        .required("version", .string(), "The version of its definition."),
        .required("status", status, "Its status."),
        .required("done", .boolean, "Whether it has ended."),
        .required("reason", .nullable(.string()), "Why it has failed, is stuck or was cancelled."),
        .required("created_at", .time, "When it was started."),
        .required("ended_at", .nullable(.time), "When it ended."),
    ]

    private static let step = Schema.named(
        "ProcessStep",
        "One step of a durable process.",
        .object([
            .required("name", .string(), "The name of the step."),
            .required("kind", .string(), "For example `task`, `approval` or `signal`."),
            .required("status", .string(), "For example `pending`, `running`, `done`, `failed` or `skipped`."),
        ])
    )

    private static let approval = Schema.named(
        "ProcessApproval",
        "A step that waits for a decision.",
        .object([
            .required("step", .string(), "The name of the step."),
            .required("role", .nullable(.string()), "The role that may decide."),
            .required("until", .nullable(.time), "When the step times out."),
        ])
    )

    static let summarySchema = Schema.named(
        "ProcessSummary",
        "A durable process in a list.",
        .object(summaryProperties)
    )

    static let schema = Schema.named(
        "Process",
        "A durable process.",
        .object(
            summaryProperties + [
                .required("input", .jsonObject, "Its input."),
                .required("output", .any, "Its output, or null until it has completed."),
                .required("error_type", .nullable(.string()), "The type of the error that failed it."),
                .required("steps", .array(step), "Its steps, in the order of the definition."),
                .required("approvals", .array(approval), "The decisions that it waits for."),
            ]
        )
    )

    /// The process as a `summarySchema`.
    static func summary(_ process: ProcessSummary) -> CeleryMap {
        [
            "id": .string(process.displayID),
            "process": .string(process.name),
            "version": .string(process.version),
            "status": .string(process.status.rawValue),
            "done": .bool(process.status.isOver),
            "reason": stringOrNull(process.reason),
            "created_at": .string(process.started.iso),
            "ended_at": stringOrNull(process.ended?.iso),
        ]
    }

    /// The process as a `schema`.
    static func full(_ details: ProcessDetails) -> CeleryValue {
        var fields = summary(details.summary)
        fields["input"] = .map(details.state.input)
        fields["output"] = details.state.output
        fields["error_type"] = stringOrNull(details.state.errorType?.name)
        fields["steps"] = .array(
            details.steps.map { step in
                [
                    "name": .string(step.name),
                    "kind": .string(step.definition.kind),
                    "status": .string(step.state.job.status.rawValue),
                ]
            }
        )
        fields["approvals"] = .array(
            details.approvals.map { approval in
                [
                    "step": .string(approval.step),
                    "role": stringOrNull(approval.role),
                    "until": stringOrNull(approval.until?.iso),
                ]
            }
        )
        return .map(fields)
    }

    private static func stringOrNull(_ text: String?) -> CeleryValue { text.map(CeleryValue.string) ?? .null }
}
