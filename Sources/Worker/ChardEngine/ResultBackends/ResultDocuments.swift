import CeleryProtocol
import ChardIO
import Synchronization

/// Builds the result documents of runs.
struct ResultDocuments: WorkerComponent {
    let context: WorkerContext

    /// The state that a plan stores, or nil if it stores none.
    func document(_ plan: SettlementPlan, _ run: TaskRun) -> ResultDocument? {
        guard case .state(let state, let result, let traceback) = plan.storing else { return nil }
        return document(run, status: state, result: result, traceback: traceback)
    }

    func document(_ run: TaskRun, status: TaskState, result: [UInt8], traceback: String? = nil) -> ResultDocument {
        var document = ResultDocument(
            taskID: run.message.id,
            status: status,
            result: result,
            traceback: traceback,
            children: run.state.withLock { $0.children },
            groupID: run.message.group,
            parentID: run.message.parentID,
            extended: context.configuration.resultBackend.extended ? extended(run) : nil
        )
        // The start time orders unfinished states. While Redis is unavailable, the next attempt may end before this
        // state is stored.
        if !status.isReady { document.runBegan = WallClock.microseconds - run.elapsed(at: .now) / 1000 }
        return document
    }

    /// The fields that `result_extended` adds.
    private func extended(_ run: TaskRun) -> ResultDocument.Extended {
        let values = try? run.message.body.values(limits: context.limits)
        return ResultDocument.Extended(
            name: run.message.task,
            args: JSONWriter.bytes(.array(values?.args ?? [])),
            kwargs: JSONWriter.bytes(.map(values?.kwargs ?? [:])),
            worker: nodename,
            retries: run.message.retries,
            queue: run.message.deliveryInfo.routingKey
        )
    }
}
