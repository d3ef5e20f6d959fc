public import CeleryWorker
import ChardBuiltinTasks
import ChardChildProcesses
import ProcessEngine

/// A program that can replace `chard worker`.
public enum ChardWorker {
    /// Runs `chard worker` with your tasks added, and ends the process.
    ///
    /// The worker has the built-in tasks, health checks and Consul registration, and reads `queues.yaml`. Your tasks can use
    /// `TaskContext.tenant(_:)` and `TaskContext.inference`.
    ///
    ///     await ChardWorker.run { celery in celery.register(Answer.self) }
    public static func run(_ register: @Sendable (Celery) throws -> Void) async -> Never {
        ProcessImage.rememberPath()
        WorkerConfiguration.register(sections: BuiltinTasks.sections + [ProcessSettings.self])
        await Celery.runProgram { options in try await BuiltinWorker.run(options, register: register) }
    }
}
