import CeleryWorker

/// The section `training` of queues.yaml.
enum TrainingKeys {
    static let section = ConfigKey("training", "The programs that train models.", isScalar: false)
    static let recipes = ConfigKey(
        "recipes",
        "The programs that `ai.training.train` can run, by name.",
        isScalar: false
    )
    static let checkpointDirectory = ConfigKey(
        "checkpoint_dir",
        "A directory for checkpoints that all workers share. Default: checkpoints are stored in Redis, up to "
            + "worker.checkpoint_limit."
    )
    static let parametersLimit = ConfigKey(
        "parameters_limit",
        "Maximum size of a training run's parameters as JSON, 1KiB to 64MiB. Default: 1MiB."
    )
    static let all = [recipes, checkpointDirectory, parametersLimit]

    enum Recipe {
        static let command = ConfigKey("command", "Program and arguments.", isScalar: false)
        static let directory = ConfigKey(
            "cwd",
            "The program's working directory. Default: the worker's, or the directory of queues.yaml if the "
                + "program's files exist only there."
        )
        static let environment = ConfigKey(
            "env",
            "Environment variables for the program, in addition to the worker's.",
            isScalar: false
        )
        static let parameters = ConfigKey("parameters", "The names of the allowed parameters. Default: any name.")
        static let cpus = ConfigKey("cpus", "Number of cores that the program can use, 1 to 1024. Default: all.")
        static let memory = ConfigKey(
            "memory",
            "Maximum address space of each of the program's processes, 16MiB to 16384GiB. Default: no limit."
        )
        static let cpuTime = ConfigKey(
            "cpu_time",
            "Maximum CPU time of each of the program's processes, in whole seconds, 1s to 365d. Default: no limit."
        )
        static let timeLimit = ConfigKey(
            "time_limit",
            "Maximum duration of one attempt, 1ms to 365d. Default: no limit."
        )
        static let checkpoint = ConfigKey("checkpoint", "Whether the program saves checkpoints. Default: true.")
        static let stopTime = ConfigKey(
            "stop_time",
            "Time between SIGTERM and SIGKILL for saving a final checkpoint when the worker shuts down, 0 to 1h. "
                + "Default: 5s."
        )
        static let maxOutput = ConfigKey(
            "max_output",
            "Maximum size of the program's output, 1KiB to 256MiB. Default: 16MiB."
        )
        static let all = [
            command, directory, environment, parameters, cpus, memory, cpuTime, timeLimit, checkpoint, stopTime,
            maxOutput,
        ]
    }
}
