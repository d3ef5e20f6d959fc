// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "chard",
    products: [
        .library(name: "CeleryWorker", targets: ["CeleryWorker"]),
        .library(name: "ChardClient", targets: ["ChardClient"]),
        .library(name: "ChardTesting", targets: ["ChardTesting"]),
        .library(name: "Cluster", targets: ["Cluster"]),
        .library(name: "ProcessEngine", targets: ["ProcessEngine"]),
        .executable(name: "chard", targets: ["ChardCLI"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
        .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.7.3"),
        .package(url: "https://github.com/apple/swift-http-types", from: "1.8.0"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/groue/GRDB.swift", from: "7.10.0"),
        .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.1"),
        .package(url: "https://github.com/hummingbird-project/swift-mustache", from: "2.1.1"),
        .package(url: "https://github.com/jpsim/Yams", from: "6.2.2"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
    ],
    targets: [
        .systemLibrary(name: "CChardRabbitMQ", pkgConfig: "librabbitmq", providers: [.apt(["librabbitmq-dev"])]),
        .systemLibrary(name: "CChardHiredis", providers: [.apt(["libhiredis-dev"])]),
        .systemLibrary(name: "CChardLibpq", pkgConfig: "libpq", providers: [.apt(["libpq-dev"])]),
        .systemLibrary(
            name: "CChardCompression",
            providers: [.apt(["zlib1g-dev", "libbz2-dev", "liblzma-dev", "libzstd-dev"])]
        ),
        .systemLibrary(name: "CChardOpenSSL", pkgConfig: "openssl", providers: [.apt(["libssl-dev"])]),
        .systemLibrary(name: "CChardCurl", pkgConfig: "libcurl", providers: [.apt(["libcurl4-openssl-dev"])]),
        .systemLibrary(name: "CChardJose", providers: [.apt(["libcjose-dev"])]),
        .systemLibrary(name: "CChardProcess"),
        .systemLibrary(name: "CChardReactor"),
        .target(name: "ChardSystemCalls"),
        .target(name: "ChardCommit"),
        .target(name: "ChardIO", dependencies: ["CChardOpenSSL", "CChardReactor"]),
        .target(name: "ChardCrypto", dependencies: ["CChardOpenSSL", "ChardIO"]),
        .target(name: "ChardCompression", dependencies: ["CChardCompression"]),
        .target(
            name: "ChardAMQP",
            dependencies: [
                "CChardOpenSSL", "CChardRabbitMQ", "CChardReactor", "ChardIO",
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .target(
            name: "ChardRedis",
            dependencies: [
                "CChardHiredis", "CChardReactor", "ChardIO",
                .product(name: "DequeModule", package: "swift-collections"),
            ]
        ),
        .target(
            name: "ChardPostgres",
            dependencies: [
                "CChardLibpq", "ChardIO",
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .target(
            name: "ChardHTTP",
            dependencies: [
                "CChardCurl", "CChardOpenSSL", "CChardProcess", "ChardIO",
                .product(name: "Tracing", package: "swift-distributed-tracing"),
            ]
        ),
        .target(
            name: "ChardState",
            dependencies: [
                "ChardCompression", "ChardCrypto", "ChardIO", "ChardRedis",
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .target(name: "ChardDocker", dependencies: ["ChardHTTP", "ChardIO"]),
        .target(name: "ChardKubernetes", dependencies: ["ChardHTTP", "ChardIO"]),
        .target(name: "ChardMail", dependencies: ["CChardCurl", "ChardHTTP", "ChardIO"]),
        .target(
            name: "ChardNIOTLS",
            dependencies: [
                "ChardIO",
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
            ]
        ),
        .target(name: "ChardAIClients", dependencies: ["ChardHTTP", "ChardIO"]),
        .target(
            name: "ChardChildProcesses",
            dependencies: ["CChardProcess", "CChardReactor", "ChardIO", "ChardSystemCalls"]
        ),
        .target(
            name: "CeleryProtocol",
            dependencies: [
                .product(name: "OrderedCollections", package: "swift-collections"),
                .product(name: "Yams", package: "Yams"),
            ]
        ),
        .target(
            name: "ChardDurableProcesses",
            dependencies: [
                "CeleryProtocol",
                .product(name: "OrderedCollections", package: "swift-collections"),
                .product(name: "Yams", package: "Yams"),
            ]
        ),
        .target(
            name: "ChardTelemetry",
            dependencies: [
                "ChardHTTP", "ChardIO",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "Tracing", package: "swift-distributed-tracing"),
            ]
        ),
        .target(
            name: "ChardConfig",
            dependencies: [
                "CeleryProtocol", "ChardAMQP", "ChardChildProcesses", "ChardCrypto", "ChardHTTP", "ChardIO", "ChardRedis",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "OrderedCollections", package: "swift-collections"),
                .product(name: "Yams", package: "Yams"),
            ]
        ),
        .target(
            name: "ChardClient",
            dependencies: [
                "ChardAMQP", "ChardCompression", "ChardConfig", "ChardHTTP", "ChardIO", "ChardRedis", "ChardState",
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Tracing", package: "swift-distributed-tracing"),
            ]
        ),
        .target(
            name: "ChardEngine",
            dependencies: [
                "ChardAMQP", "ChardChildProcesses", "ChardClient", "ChardCompression", "ChardHTTP", "ChardIO", "ChardRedis",
                "ChardState",
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Tracing", package: "swift-distributed-tracing"),
            ]
        ),
        .target(
            name: "ChardBeat",
            dependencies: [
                "ChardClient", "ChardHTTP", "ChardIO", "ChardKubernetes", "ChardRedis",
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "Yams", package: "Yams"),
            ]
        ),
        .target(name: "ChardAdmin", dependencies: ["ChardAMQP", "ChardClient", "ChardHTTP", "ChardRedis"]),
        .target(name: "ChardMemory", dependencies: ["ChardAMQP", "ChardClient", "ChardIO"]),
        .target(
            name: "CeleryWorker",
            dependencies: [
                "ChardAdmin", "ChardAMQP", "ChardBeat", "ChardChildProcesses", "ChardEngine", "ChardIO", "ChardRedis", "ChardTelemetry",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "Tracing", package: "swift-distributed-tracing"),
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
            ]
        ),
        .target(name: "ChardTesting", dependencies: ["CeleryWorker", "ChardAMQP", "ChardCompression", "ChardIO", "ChardMemory"]),
        .target(name: "ChardSharding", dependencies: ["CChardOpenSSL"]),
        .target(
            name: "ChardTenantStore",
            dependencies: [
                "ChardAIClients", "ChardCompression", "ChardHTTP", "ChardIO", "ChardPostgres", "ChardRedis",
                "ChardSharding",
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .target(
            name: "ChardInference",
            dependencies: [
                "ChardAIClients", "ChardHTTP", "ChardIO", "ChardRedis",
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .target(
            name: "ProcessEngine",
            dependencies: [
                "CeleryProtocol", "CeleryWorker", "ChardCompression", "ChardDurableProcesses", "ChardIO",
                "ChardPostgres",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "OrderedCollections", package: "swift-collections"),
            ]
        ),
        .target(
            name: "ChardWeb",
            dependencies: [
                "CChardJose", "ChardConfig", "ChardCrypto", "ChardHTTP", "ChardIO", "ChardNIOTLS",
                .product(name: "HTTPTypes", package: "swift-http-types"),
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
            ]
        ),
        .target(
            name: "ChardGateway",
            dependencies: [
                "CeleryWorker", "ChardAMQP", "ChardChildProcesses", "ChardDurableProcesses", "ChardHTTP", "ChardIO",
                "ChardRedis", "ChardState", "ChardWeb", "ProcessEngine",
                .product(name: "HTTPTypes", package: "swift-http-types"),
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]
        ),
        .target(
            name: "CeleryMonitor",
            dependencies: [
                "CeleryProtocol", "CeleryWorker", "ChardAMQP", "ChardCompression", "ChardDurableProcesses", "ChardHTTP",
                "ChardIO", "ChardMail", "ChardNIOTLS", "ChardPostgres", "ChardRedis", "ChardState", "ChardWeb",
                "ProcessEngine",
                .product(name: "GRDB", package: "GRDB.swift"),
                .product(name: "HTTPTypes", package: "swift-http-types"),
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "Mustache", package: "swift-mustache"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
                .product(name: "OrderedCollections", package: "swift-collections"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
            ]
        ),
        .target(
            name: "Cluster",
            dependencies: [
                "CeleryProtocol", "CeleryWorker", "ChardAMQP", "ChardDocker", "ChardHTTP", "ChardIO", "ChardKubernetes",
                "ChardNIOTLS", "ChardRedis",
                .product(name: "HTTPTypes", package: "swift-http-types"),
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ]
        ),
        .executableTarget(
            name: "ChardCLI",
            dependencies: [
                "CeleryMonitor", "CeleryWorker", "ChardAIClients", "ChardAMQP", "ChardChildProcesses", "ChardCommit",
                "ChardDurableProcesses", "ChardGateway", "ChardHTTP", "ChardIO", "ChardInference", "ChardPostgres",
                "ChardRedis", "ChardSharding", "ChardState", "ChardTenantStore", "ChardWeb", "Cluster", "ProcessEngine",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
            ]
        ),
        .executableTarget(
            name: "example-worker",
            dependencies: ["CeleryWorker", "Cluster"],
            path: "Examples/example-worker"
        ),
        .executableTarget(
            name: "conformance-worker",
            dependencies: ["CeleryWorker", "ChardRedis"],
            path: "Tests/Conformance/worker"
        ),
        .executableTarget(
            name: "store-bench",
            dependencies: [
                "CeleryWorker", "ChardAIClients", "ChardChildProcesses", "ChardHTTP", "ChardInference", "ChardPostgres",
                "ChardRedis", "ChardSharding", "ChardState", "ChardTenantStore",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "Logging", package: "swift-log"),
            ],
            path: "Benchmarks/store-bench"
        ),
        .target(name: "ChardTestClock", dependencies: ["ChardClient", "ChardIO"], path: "Tests/Clock"),
        .target(name: "ChardTestPorts", path: "Tests/Ports"),
        .target(name: "ChardTestPrograms", dependencies: ["ChardChildProcesses"], path: "Tests/Programs"),
        .testTarget(name: "ChardTestingTests", dependencies: ["ChardTesting", "CeleryWorker"]),
        .testTarget(
            name: "SimulationTests",
            dependencies: ["ChardAMQP", "ChardEngine", "ChardIO", "ChardMemory", "ChardRedis", "ChardTestClock"]
        ),
        .testTarget(name: "CeleryProtocolTests", dependencies: ["CeleryProtocol"], resources: [.copy("Fixtures")]),
        .testTarget(
            name: "ConnectionsTests",
            dependencies: [
                "CChardRabbitMQ", "ChardAIClients", "ChardAMQP", "ChardChildProcesses", "ChardCompression",
                "ChardDocker", "ChardHTTP", "ChardIO", "ChardMail", "ChardNIOTLS", "ChardPostgres", "ChardRedis",
                "ChardTestPorts", "ChardTestPrograms",
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOEmbedded", package: "swift-nio"),
                .product(name: "NIOHTTP1", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ]
        ),
        .testTarget(
            name: "TelemetryTests",
            dependencies: ["ChardTelemetry", .product(name: "Tracing", package: "swift-distributed-tracing")]
        ),
        .testTarget(name: "ShardingTests", dependencies: ["ChardSharding"]),
        .testTarget(
            name: "ProcessesTests",
            dependencies: ["CeleryProtocol", "ChardDurableProcesses"],
            resources: [.copy("Fixtures")]
        ),
        .testTarget(name: "ProcessEngineIntegrationTests", dependencies: ["ChardPostgres", "ProcessEngine"]),
        .testTarget(
            name: "TenantStoreTests",
            dependencies: ["ChardAIClients", "ChardPostgres", "ChardRedis", "ChardSharding", "ChardState", "ChardTenantStore"]
        ),
        .testTarget(
            name: "TenantStoreIntegrationTests",
            dependencies: [
                "ChardAIClients", "ChardPostgres", "ChardRedis", "ChardSharding", "ChardState", "ChardTenantStore",
                "ChardTestPorts", "ChardTestPrograms",
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .testTarget(
            name: "InferenceTests",
            dependencies: [
                "ChardAIClients", "ChardHTTP", "ChardIO", "ChardInference",
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .testTarget(
            name: "InferenceIntegrationTests",
            dependencies: [
                "ChardAIClients", "ChardHTTP", "ChardInference", "ChardRedis",
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .testTarget(
            name: "ConnectionsIntegrationTests",
            dependencies: [
                "ChardIO", "ChardPostgres", "ChardTestPorts", "ChardTestPrograms",
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .testTarget(
            name: "ClusterTests",
            dependencies: [
                "CeleryProtocol", "CeleryWorker", "ChardDocker", "ChardHTTP", "Cluster",
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .testTarget(
            name: "SecurityTests",
            dependencies: ["ChardCrypto", "ChardMemory", "ChardTestPrograms", "ChardTesting", "ChardWeb"]
        ),
        .testTarget(
            name: "GatewayTests",
            dependencies: [
                "ChardGateway", "ChardMemory", "ChardTestClock", "ChardWeb",
                .product(name: "NIOEmbedded", package: "swift-nio"),
            ]
        ),
        .testTarget(
            name: "CeleryMonitorTests",
            dependencies: [
                "CeleryMonitor", "CeleryProtocol", "CeleryWorker", "ChardAMQP", "ChardCompression", "ChardHTTP",
                "ChardIO", "ChardMemory", "ChardRedis", "ChardTestClock", "ChardWeb",
                .product(name: "GRDB", package: "GRDB.swift"),
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .testTarget(
            name: "CeleryWorkerTests",
            dependencies: [
                "CeleryProtocol", "CeleryWorker", "ChardAMQP", "ChardChildProcesses", "ChardCompression", "ChardHTTP",
                "ChardIO", "ChardMemory", "ChardRedis", "ChardTestClock", "ProcessEngine",
            ],
            resources: [.copy("Fixtures")]
        ),
    ],
    swiftLanguageModes: [.v6]
)

let sharingTheCallersExecutor = [
    "CeleryWorker", "ChardAdmin", "ChardBeat", "ChardClient", "ChardConfig", "ChardEngine", "ChardMemory", "ChardTesting",
]

for target in package.targets where target.type != .system {
    target.swiftSettings =
        (target.swiftSettings ?? []) + [
            // https://github.com/swiftlang/swift-evolution/blob/main/proposals/0335-existential-any.md
            .enableUpcomingFeature("ExistentialAny"),
            // https://github.com/swiftlang/swift-evolution/blob/main/proposals/0444-member-import-visibility.md
            .enableUpcomingFeature("MemberImportVisibility"),
        ]
    // A task passes a dozen async functions; each that changes the executor costs as much as its own work.
    // https://github.com/swiftlang/swift-evolution/blob/main/proposals/0461-async-function-isolation.md
    if sharingTheCallersExecutor.contains(target.name) {
        target.swiftSettings?.append(.enableUpcomingFeature("NonisolatedNonsendingByDefault"))
    }
}

// The build of the tests optimises what touches every byte, and keeps its assertions: scripts/lib.sh.
if let names = Context.environment["CHARD_OPTIMISED"]?.split(separator: ",") {
    let flags = ["-O", "-assert-config", "Debug"]
    for target in package.targets where names.contains(target.name[...]) {
        target.swiftSettings?.append(.unsafeFlags(flags, .when(configuration: .debug)))
    }
}

// The commit for `chard --version` is in a header that scripts/lib.sh writes. `Context.gitInformation` would go stale,
// because SwiftPM caches the evaluated manifest across commits.
if let header = Context.environment["CHARD_COMMIT_HEADER"] {
    for target in package.targets where target.name == "ChardCommit" {
        target.cSettings = [.define("CHARD_COMMIT_HEADER", to: "\"\(header)\"")]
    }
}

// The fuzzer links libFuzzer, so only `make fuzz` builds it.
if Context.environment["CHARD_FUZZ"] != nil {
    package.targets.append(
        .executableTarget(
            name: "chard-fuzz",
            dependencies: ["ChardBeat", "ChardDurableProcesses", "ChardEngine", "ChardPostgres"],
            path: "Tests/Fuzz",
            sources: ["Targets"]
        )
    )
}

// Some tests alone, with what they rest on: scripts/test.
if let names = Context.environment["CHARD_TEST_TARGETS"]?.split(separator: ",") {
    package.targets.removeAll { $0.type == .test && !names.contains($0.name[...]) }
}

// For `CHARD_DOCS=1 swift package generate-documentation`; who merely builds Chard does not need it.
if Context.environment["CHARD_DOCS"] != nil {
    package.dependencies.append(.package(url: "https://github.com/swiftlang/swift-docc-plugin", from: "1.5.0"))
}
