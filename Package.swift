// swift-tools-version: 6.2
import PackageDescription

/// Other packages, and the modules that Chard uses from each.
let libraries: [(repository: String, version: Version, modules: String)] = [
    ("apple/swift-argument-parser", "1.8.2", "ArgumentParser"),
    ("apple/swift-collections", "1.6.0", "DequeModule OrderedCollections"),
    ("apple/swift-distributed-tracing", "1.7.3", "Instrumentation Tracing"),
    ("apple/swift-http-types", "1.8.0", "HTTPTypes"),
    ("apple/swift-log", "1.16.2", "Logging"),
    ("apple/swift-nio", "2.101.2", "NIOCore NIOEmbedded NIOHTTP1 NIOPosix"),
    ("apple/swift-nio-extras", "1.35.2", "NIOHTTPTypes"),
    ("groue/GRDB.swift", "7.10.0", "GRDB"),
    ("hummingbird-project/hummingbird", "2.28.1", "Hummingbird HummingbirdCore"),
    ("hummingbird-project/swift-mustache", "2.1.1", "Mustache"),
    ("jpsim/Yams", "6.2.2", "Yams"),
    ("swift-server/swift-service-lifecycle", "2.13.0", "ServiceLifecycle UnixSignals"),
]

// MARK: - Layers

/// For each folder its modules, and for each module everything that it imports.
typealias Layers = KeyValuePairs<String, KeyValuePairs<String, String>>

/// A module uses only its own layer and those below it. Tests/Python/test_layers.py checks this table.
let sources: Layers = [
    "Apps": [
        "CeleryMonitor": """
        CeleryProtocol CeleryWorker ChardAMQP ChardClient ChardCompression ChardCrypto ChardDurableProcesses ChardHTTP
        ChardIO ChardMail ChardPostgres ChardRedis ChardWeb ProcessEngine GRDB HTTPTypes Hummingbird HummingbirdCore
        Logging Mustache NIOCore NIOHTTP1 OrderedCollections ServiceLifecycle
        """,
        "ChardCLI": """
        CeleryMonitor CeleryProtocol CeleryWorker ChardAIClients ChardAMQP ChardChildProcesses ChardCommit ChardCrypto
        ChardDurableProcesses ChardGateway ChardHTTP ChardInference ChardIO ChardKubernetes ChardNIOTLS ChardPostgres
        ChardRedis ChardSharding ChardState ChardTenantStore ChardWeb Cluster ProcessEngine ArgumentParser Logging
        OrderedCollections ServiceLifecycle UnixSignals
        """,
        "ChardCommit": "",
        "ChardGateway": """
        CeleryWorker ChardAMQP ChardChildProcesses ChardCrypto ChardHTTP ChardIO ChardNIOTLS ChardPostgres ChardRedis
        ChardWeb ProcessEngine NIOCore NIOHTTP1 NIOPosix
        """,
    ],
    "AI": [
        "ChardAIClients": "ChardHTTP ChardIO",
        "ChardInference": "ChardAIClients ChardHTTP ChardIO ChardRedis Logging",
        "ChardSharding": "CChardOpenSSL",
        "ChardTenantStore": "ChardAIClients ChardHTTP ChardIO ChardPostgres ChardRedis ChardSharding Logging",
    ],
    "Features": [
        "ChardDurableProcesses": "CeleryProtocol OrderedCollections Yams",
        "ChardWeb": """
        CChardJose CeleryProtocol ChardConfig ChardCrypto ChardHTTP ChardIO ChardNIOTLS Hummingbird HummingbirdCore
        Logging NIOCore NIOHTTPTypes OrderedCollections
        """,
        "Cluster": """
        CeleryProtocol CeleryWorker ChardAMQP ChardDocker ChardHTTP ChardIO ChardKubernetes ChardNIOTLS ChardRedis
        HTTPTypes Hummingbird HummingbirdCore Logging NIOCore NIOPosix OrderedCollections
        """,
        "ProcessEngine": """
        CeleryProtocol CeleryWorker ChardCompression ChardCrypto ChardDurableProcesses ChardIO ChardPostgres Logging
        OrderedCollections
        """,
    ],
    "Worker": [
        "CeleryWorker": """
        CeleryProtocol ChardAdmin ChardAMQP ChardBeat ChardChildProcesses ChardClient ChardConfig ChardEngine ChardIO
        ChardRedis ChardState ChardTelemetry ArgumentParser DequeModule Logging OrderedCollections ServiceLifecycle
        Tracing UnixSignals
        """,
        "ChardAdmin": "CeleryProtocol ChardAMQP ChardClient ChardHTTP ChardIO ChardRedis Logging",
        "ChardBeat": """
        CeleryProtocol ChardClient ChardCrypto ChardHTTP ChardIO ChardKubernetes ChardRedis Logging ServiceLifecycle
        Yams
        """,
        "ChardEngine": """
        CeleryProtocol ChardAMQP ChardChildProcesses ChardClient ChardCompression ChardCrypto ChardHTTP ChardIO
        ChardRedis ChardState DequeModule Logging OrderedCollections Tracing
        """,
        "ChardMemory": "ChardAMQP ChardClient ChardIO ChardState OrderedCollections",
        "ChardTesting": "CeleryWorker ChardAMQP ChardCompression ChardIO ChardMemory",
    ],
    "Client": [
        "ChardClient": """
        CeleryProtocol ChardAMQP ChardCompression ChardConfig ChardCrypto ChardHTTP ChardIO ChardRedis ChardState
        DequeModule Logging OrderedCollections Tracing
        """,
        "ChardState": "ChardCompression ChardCrypto ChardIO ChardRedis Logging",
    ],
    "Brokers": [
        "ChardAMQP": "CChardOpenSSL CChardRabbitMQ CChardReactor ChardIO DequeModule Logging",
    ],
    "Core": [
        "CeleryProtocol": "OrderedCollections Yams",
        "ChardConfig": """
        CeleryProtocol ChardAMQP ChardChildProcesses ChardCrypto ChardHTTP ChardIO ChardRedis Logging OrderedCollections
        Yams
        """,
    ],
    "IO": [
        "ChardChildProcesses": "CChardProcess CChardReactor ChardIO ChardSystemCalls",
        "ChardCompression": "CChardCompression",
        "ChardCrypto": "CChardOpenSSL ChardIO",
        "ChardDocker": "ChardHTTP ChardIO",
        "ChardHTTP": "CChardCurl CChardOpenSSL CChardProcess ChardIO Tracing",
        "ChardIO": "CChardOpenSSL CChardReactor",
        "ChardKubernetes": "ChardHTTP ChardIO",
        "ChardMail": "CChardCurl ChardHTTP ChardIO",
        "ChardNIOTLS": "ChardIO HummingbirdCore Logging NIOCore",
        "ChardPostgres": "CChardLibpq ChardIO DequeModule Logging",
        "ChardRedis": "CChardHiredis CChardReactor ChardIO DequeModule",
        "ChardSystemCalls": "",
        "ChardTelemetry": "ChardHTTP ChardIO Logging Tracing",
    ],
]

let tests: Layers = [
    "Support": [
        "ChardTestClock": "ChardClient ChardIO",
        "ChardTestPorts": "",
        "ChardTestPrograms": "ChardChildProcesses",
    ],
    ".": [
        "CeleryMonitorTests": """
        CeleryMonitor CeleryProtocol CeleryWorker ChardAMQP ChardClient ChardCompression ChardCrypto ChardHTTP ChardIO
        ChardMemory ChardRedis ChardTestClock ChardWeb GRDB HTTPTypes Hummingbird Logging Mustache OrderedCollections
        """,
        "CeleryProtocolTests": "CeleryProtocol OrderedCollections",
        "CeleryWorkerTests": """
        CeleryProtocol CeleryWorker ChardAdmin ChardAMQP ChardBeat ChardChildProcesses ChardClient ChardCompression
        ChardConfig ChardCrypto ChardDurableProcesses ChardEngine ChardHTTP ChardIO ChardMemory ChardRedis ChardState
        ChardTestClock ProcessEngine Logging OrderedCollections
        """,
        "ChardTestingTests": "CeleryWorker ChardState ChardTesting",
        "ClusterTests": """
        CeleryProtocol CeleryWorker ChardBeat ChardClient ChardDocker ChardEngine ChardHTTP ChardIO ChardKubernetes
        Cluster OrderedCollections
        """,
        "ConnectionsIntegrationTests": "ChardIO ChardPostgres ChardTestPorts ChardTestPrograms Logging",
        "ConnectionsTests": """
        CChardRabbitMQ ChardAIClients ChardAMQP ChardChildProcesses ChardCompression ChardDocker ChardHTTP ChardIO
        ChardMail ChardNIOTLS ChardPostgres ChardRedis ChardTestPorts ChardTestPrograms HummingbirdCore Logging NIOCore
        NIOEmbedded NIOPosix
        """,
        "GatewayTests": """
        CeleryWorker ChardClient ChardConfig ChardGateway ChardIO ChardRedis ChardTestClock ChardWeb NIOCore NIOEmbedded
        NIOHTTP1
        """,
        "InferenceIntegrationTests": "ChardAIClients ChardHTTP ChardInference ChardRedis Logging",
        "InferenceTests": "ChardAIClients ChardHTTP ChardInference ChardIO Logging",
        "ProcessEngineIntegrationTests": "CeleryProtocol ChardPostgres ProcessEngine",
        "ProcessesTests": "CeleryProtocol ChardDurableProcesses OrderedCollections",
        "SecurityTests": """
        CeleryProtocol CeleryWorker ChardAdmin ChardAMQP ChardClient ChardConfig ChardCrypto ChardHTTP ChardIO
        ChardState ChardTestPrograms ChardWeb Logging OrderedCollections
        """,
        "ShardingTests": "ChardSharding",
        "SimulationTests": "CeleryProtocol ChardClient ChardConfig ChardEngine ChardMemory ChardRedis ChardTestClock",
        "TelemetryTests": "ChardTelemetry Tracing",
        "TenantStoreIntegrationTests": """
        ChardAIClients ChardPostgres ChardRedis ChardSharding ChardState ChardTenantStore ChardTestPorts
        ChardTestPrograms Logging
        """,
        "TenantStoreTests": "ChardAIClients ChardPostgres ChardRedis ChardSharding ChardState ChardTenantStore Logging",
    ],
]

let withFixtures = "CeleryProtocolTests CeleryWorkerTests ProcessesTests"

let systemLibraries = [
    system("Brokers/CChardRabbitMQ", pkgConfig: "librabbitmq", apt: "librabbitmq-dev"),
    system("IO/CChardCompression", apt: "zlib1g-dev libbz2-dev liblzma-dev libzstd-dev"),
    system("IO/CChardCurl", pkgConfig: "libcurl", apt: "libcurl4-openssl-dev"),
    system("IO/CChardHiredis", apt: "libhiredis-dev"),
    system("IO/CChardJose", apt: "libcjose-dev"),
    system("IO/CChardLibpq", pkgConfig: "libpq", apt: "libpq-dev"),
    system("IO/CChardOpenSSL", pkgConfig: "openssl", apt: "libssl-dev"),
    system("IO/CChardProcess"),
    system("IO/CChardReactor"),
]

let programs = [
    program("example-worker", in: "Examples/example-worker", uses: "CeleryWorker Cluster"),
    program("conformance-worker", in: "Tests/Conformance/worker", uses: "CeleryWorker ChardRedis"),
    program(
        "store-bench",
        in: "Benchmarks/store-bench",
        uses: """
            CeleryWorker ChardAIClients ChardChildProcesses ChardHTTP ChardInference ChardPostgres ChardRedis
            ChardSharding ChardTenantStore ArgumentParser Logging
            """
    ),
]

let package = Package(
    name: "chard",
    products: ["CeleryWorker", "ChardClient", "ChardTesting", "Cluster", "ProcessEngine"].map {
        .library(name: $0, targets: [$0])
    } + [.executable(name: "chard", targets: ["ChardCLI"])],
    dependencies: libraries.map { .package(url: "https://github.com/\($0.repository)", from: $0.version) },
    targets: targets(sources, in: "Sources") + targets(tests, in: "Tests") + systemLibraries + programs,
    swiftLanguageModes: [.v6]
)

// MARK: - From the tables to targets

@MainActor func targets(_ layers: Layers, in root: String) -> [Target] {
    layers.flatMap { layer, modules in
        modules.map { name, uses -> Target in
            let path = "\(root)/\(layer)/\(name)"
            if name == "ChardCLI" { return program(name, in: path, uses: uses) }
            guard name.hasSuffix("Tests") else { return .target(name: name, dependencies: imports(uses), path: path) }
            let resources: [Resource] = words(withFixtures).contains(name) ? [.copy("Fixtures")] : []
            return .testTarget(name: name, dependencies: imports(uses), path: path, resources: resources)
        }
    }
}

@MainActor func program(_ name: String, in path: String, uses: String) -> Target {
    .executableTarget(name: name, dependencies: imports(uses), path: path)
}

@MainActor func imports(_ modules: String) -> [Target.Dependency] {
    words(modules).map { name in
        let library = libraries.first { words($0.modules).contains(name) }
        return library.map { .product(name: name, package: lastPart($0.repository)) } ?? .target(name: name)
    }
}

func system(_ path: String, pkgConfig: String? = nil, apt: String? = nil) -> Target {
    let providers: [SystemPackageProvider]? = apt.map { [.apt(words($0))] }
    return .systemLibrary(name: lastPart(path), path: "Sources/\(path)", pkgConfig: pkgConfig, providers: providers)
}

func words(_ text: String) -> [String] { text.split(whereSeparator: \.isWhitespace).map(String.init) }
func lastPart(_ path: String) -> String { String(path.split(separator: "/").last ?? "") }

// MARK: - Build settings

let sharingTheCallersExecutor = [
    "CeleryWorker", "ChardAdmin", "ChardBeat", "ChardBroker", "ChardClient", "ChardConfig", "ChardEngine", "ChardMemory",
    "ChardPython", "ChardRabbitMQ", "ChardServices", "ChardSettings", "ChardStores", "ChardTesting",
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
        program("chard-fuzz", in: "Tests/Fuzz/Targets", uses: """
            CeleryProtocol ChardAMQP ChardChildProcesses ChardConfig ChardDurableProcesses ChardEngine ChardHTTP
            ChardIO ChardPostgres ChardRedis
            """)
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
