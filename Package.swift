// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "chard",
    products: [
        .library(name: "CeleryWorker", targets: ["CeleryWorker"]),
        .library(name: "ChardTesting", targets: ["ChardTesting"]),
        .library(name: "Cluster", targets: ["Cluster"]),
        .library(name: "ProcessEngine", targets: ["ProcessEngine"]),
        .executable(name: "chard", targets: ["App"]),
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
        .systemLibrary(name: "CRabbitMQ", pkgConfig: "librabbitmq", providers: [.apt(["librabbitmq-dev"])]),
        .systemLibrary(name: "CHiredis", providers: [.apt(["libhiredis-dev"])]),
        .systemLibrary(name: "CLibpq", pkgConfig: "libpq", providers: [.apt(["libpq-dev"])]),
        .systemLibrary(
            name: "CCompression",
            providers: [.apt(["zlib1g-dev", "libbz2-dev", "liblzma-dev", "libzstd-dev"])]
        ),
        .systemLibrary(name: "COpenSSL", pkgConfig: "openssl", providers: [.apt(["libssl-dev"])]),
        .systemLibrary(name: "CCurl", pkgConfig: "libcurl", providers: [.apt(["libcurl4-openssl-dev"])]),
        .systemLibrary(name: "CRhonabwy", pkgConfig: "librhonabwy", providers: [.apt(["librhonabwy-dev"])]),
        .systemLibrary(name: "CProcess"),
        .target(name: "ChardSystemCalls"),
        .target(
            name: "Connections",
            dependencies: [
                "CRabbitMQ", "CHiredis", "CLibpq", "CCompression", "COpenSSL", "CCurl", "CProcess",
                "ChardSystemCalls",
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "Tracing", package: "swift-distributed-tracing"),
            ]
        ),
        .target(
            name: "CeleryProtocol",
            dependencies: [
                .product(name: "OrderedCollections", package: "swift-collections"),
                .product(name: "Yams", package: "Yams"),
            ]
        ),
        .target(
            name: "Processes",
            dependencies: [
                "CeleryProtocol",
                .product(name: "OrderedCollections", package: "swift-collections"),
                .product(name: "Yams", package: "Yams"),
            ]
        ),
        .target(
            name: "Telemetry",
            dependencies: [
                "Connections",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "Tracing", package: "swift-distributed-tracing"),
            ]
        ),
        .target(
            name: "CeleryWorker",
            dependencies: [
                "Connections", "CeleryProtocol", "Telemetry",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "DequeModule", package: "swift-collections"),
                .product(name: "OrderedCollections", package: "swift-collections"),
                .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
                .product(name: "Tracing", package: "swift-distributed-tracing"),
                .product(name: "UnixSignals", package: "swift-service-lifecycle"),
                .product(name: "Yams", package: "Yams"),
            ]
        ),
        .target(name: "ChardTesting", dependencies: ["CeleryWorker"]),
        .target(name: "Sharding", dependencies: ["COpenSSL"]),
        .target(
            name: "TenantStore",
            dependencies: ["Connections", "Sharding", .product(name: "Logging", package: "swift-log")]
        ),
        .target(
            name: "Inference",
            dependencies: [
                "Connections",
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .target(
            name: "ProcessEngine",
            dependencies: [
                "CeleryProtocol", "CeleryWorker", "Connections", "Processes",
                .product(name: "Logging", package: "swift-log"),
                .product(name: "OrderedCollections", package: "swift-collections"),
            ]
        ),
        .target(
            name: "CeleryMonitor",
            dependencies: [
                "CeleryProtocol", "CeleryWorker", "Connections", "CRhonabwy", "ProcessEngine", "Processes",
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
                "CeleryProtocol", "CeleryWorker", "Connections",
                .product(name: "HTTPTypes", package: "swift-http-types"),
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "Logging", package: "swift-log"),
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOPosix", package: "swift-nio"),
            ]
        ),
        .executableTarget(
            name: "App",
            dependencies: [
                "CeleryMonitor", "Cluster", "CeleryWorker", "Connections", "Inference", "ProcessEngine", "Processes",
                "Sharding",
                "TenantStore",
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
            dependencies: ["CeleryWorker", "Connections"],
            path: "Tests/Conformance/worker"
        ),
        .executableTarget(
            name: "store-bench",
            dependencies: [
                "CeleryWorker", "Connections", "Inference", "Sharding", "TenantStore",
                .product(name: "ArgumentParser", package: "swift-argument-parser"),
                .product(name: "Logging", package: "swift-log"),
            ],
            path: "Benchmarks/store-bench"
        ),
        .target(name: "TestPorts", path: "Tests/Ports"),
        .testTarget(name: "ChardTestingTests", dependencies: ["ChardTesting", "CeleryWorker"]),
        .testTarget(name: "CeleryProtocolTests", dependencies: ["CeleryProtocol"], resources: [.copy("Fixtures")]),
        .testTarget(
            name: "ConnectionsTests",
            dependencies: [
                "Connections", "TestPorts", .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOEmbedded", package: "swift-nio"),
                .product(name: "NIOHTTP1", package: "swift-nio"), .product(name: "NIOPosix", package: "swift-nio"),
            ]
        ),
        .testTarget(
            name: "TelemetryTests",
            dependencies: ["Telemetry", .product(name: "Tracing", package: "swift-distributed-tracing")]
        ),
        .testTarget(name: "ShardingTests", dependencies: ["Sharding"]),
        .testTarget(name: "ProcessesTests", dependencies: ["Processes", "CeleryProtocol"]),
        .testTarget(name: "ProcessEngineIntegrationTests", dependencies: ["ProcessEngine", "Connections"]),
        .testTarget(name: "TenantStoreTests", dependencies: ["TenantStore", "Connections", "Sharding"]),
        .testTarget(
            name: "TenantStoreIntegrationTests",
            dependencies: [
                "TenantStore", "Connections", "Sharding", "TestPorts", .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .testTarget(
            name: "InferenceTests",
            dependencies: ["Inference", "Connections", .product(name: "Logging", package: "swift-log")]
        ),
        .testTarget(
            name: "InferenceIntegrationTests",
            dependencies: ["Inference", "Connections", .product(name: "Logging", package: "swift-log")]
        ),
        .testTarget(
            name: "ConnectionsIntegrationTests",
            dependencies: ["Connections", "TestPorts", .product(name: "Logging", package: "swift-log")]
        ),
        .testTarget(
            name: "ClusterTests",
            dependencies: [
                "CeleryProtocol", "CeleryWorker", "Cluster", "Connections",
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .testTarget(
            name: "CeleryMonitorTests",
            dependencies: [
                "CeleryMonitor", "CeleryProtocol", "CeleryWorker", "Connections",
                .product(name: "GRDB", package: "GRDB.swift"),
                .product(name: "Hummingbird", package: "hummingbird"),
                .product(name: "Logging", package: "swift-log"),
            ]
        ),
        .testTarget(
            name: "CeleryWorkerTests",
            dependencies: ["CeleryWorker", "CeleryProtocol", "Connections"],
            resources: [.copy("Fixtures")]
        ),
    ],
    swiftLanguageModes: [.v6]
)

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
    if target.name == "CeleryWorker" {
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

// Some tests alone, with what they rest on: scripts/test.
if let names = Context.environment["CHARD_TEST_TARGETS"]?.split(separator: ",") {
    package.targets.removeAll { $0.type == .test && !names.contains($0.name[...]) }
}

// For `CHARD_DOCS=1 swift package generate-documentation`; who merely builds Chard does not need it.
if Context.environment["CHARD_DOCS"] != nil {
    package.dependencies.append(.package(url: "https://github.com/swiftlang/swift-docc-plugin", from: "1.5.0"))
}
