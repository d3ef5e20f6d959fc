// swift-tools-version: 6.2
import PackageDescription

/// Other packages, and the modules that Chard uses from each.
let libraries: [(repository: String, version: Version, modules: String)] = [
    ("apple/swift-argument-parser", "1.8.2", "ArgumentParser"),
    ("apple/swift-collections", "1.6.0", "DequeModule HeapModule OrderedCollections"),
    ("apple/swift-distributed-tracing", "1.7.3", "Instrumentation Tracing"),
    ("apple/swift-http-types", "1.8.0", "HTTPTypes"),
    ("apple/swift-log", "1.16.2", "Logging"),
    ("apple/swift-metrics", "2.13.0", "CoreMetrics Metrics MetricsTestKit"),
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
        "CChardCommit": "",
        "CeleryMonitor": """
        CeleryProtocol CeleryWorker ChardAdmin ChardAlerts ChardBroker ChardCompression ChardConsul ChardCrypto
        ChardDeadLetters ChardDurableProcesses ChardHistory ChardHTTP ChardIO ChardMonitorModel ChardNIOTLS
        ChardPostgres ChardRabbitMQ ChardRabbitMQManagement ChardRedis ChardRedisBroker ChardServices ChardStores
        ChardWeb ProcessEngine HTTPTypes Hummingbird HummingbirdCore Logging Mustache NIOCore NIOHTTP1 NIOHTTPTypes
        OrderedCollections ServiceLifecycle
        """,
        "ChardCLI": """
        CeleryMonitor CeleryProtocol CeleryWorker ChardAdmin ChardAIClients ChardAlerts ChardAutoscaler
        ChardBuiltinTasks ChardChildProcesses ChardCommit ChardConsul ChardCrypto ChardDeadLetters ChardDurableProcesses
        ChardGateway ChardHistory ChardHTTP ChardInference ChardIO ChardKubernetes ChardMonitorModel ChardNIOTLS
        ChardOutbox ChardPostgres ChardPython ChardRabbitMQ ChardRabbitMQManagement ChardRedis ChardServices
        ChardSettings ChardSharding ChardState ChardStores ChardTenantStore ChardWeb Cluster ProcessEngine
        ArgumentParser Logging OrderedCollections ServiceLifecycle UnixSignals
        """,
        "ChardCommit": "CChardCommit",
        "ChardGateway": """
        CeleryWorker ChardAdmin ChardCrypto ChardHTTP ChardIO ChardNIOTLS ChardPostgres ChardPython ChardRedis
        ChardServices ChardStores ChardWeb ProcessEngine NIOCore NIOHTTP1 NIOPosix
        """,
    ],
    "AI": [
        "ChardAI": """
        CeleryWorker ChardAIClients ChardBuiltinTasks ChardChildProcesses ChardHTTP ChardIO ChardTenantStore
        ProcessEngine ServiceLifecycle
        """,
        "ChardAIClients": "CeleryProtocol ChardHTTP ChardIO OrderedCollections",
        "ChardAITesting": "ChardAI ChardAIClients ChardBuiltinTasks ChardTenantStore ChardTesting",
        "ChardBuiltinTasks": """
        CeleryWorker ChardAIClients ChardChildProcesses ChardCrypto ChardHTTP ChardInference ChardIO ChardPostgres
        ChardRedis ChardServices ChardSharding ChardState ChardTenantStore Cluster ProcessEngine Logging
        OrderedCollections
        """,
        "ChardInference": "CeleryProtocol ChardAIClients ChardHTTP ChardIO ChardRedis Logging OrderedCollections",
        "ChardSharding": "CChardOpenSSL",
        "ChardTenantStore": """
        CeleryProtocol ChardAIClients ChardHTTP ChardIO ChardPostgres ChardRedis ChardSharding Logging
        """,
    ],
    "Features": [
        "ChardAdmin": """
        CeleryProtocol ChardAMQP ChardClient ChardHTTP ChardIO ChardRabbitMQ ChardRabbitMQManagement ChardRedis
        ChardRedisBroker Logging
        """,
        "ChardAlerts": """
        CeleryProtocol CeleryWorker ChardAdmin ChardConsul ChardDurableProcesses ChardHTTP ChardIO ChardMail
        ChardMonitorModel ChardRabbitMQManagement ChardServices ChardWeb Logging OrderedCollections
        """,
        "ChardAutoscaler": """
        CeleryProtocol CeleryWorker ChardAdmin ChardBroker ChardDocker ChardHTTP ChardIO ChardKubernetes Logging
        OrderedCollections
        """,
        "ChardDeadLetters": """
        CeleryProtocol CeleryWorker ChardClient ChardCompression ChardCrypto ChardDurableProcesses ChardIO
        ChardMonitorModel ProcessEngine OrderedCollections
        """,
        "ChardDurableProcesses": "CeleryProtocol OrderedCollections Yams",
        "ChardHistory": """
        CeleryProtocol CeleryWorker ChardAdmin ChardAlerts ChardConfig ChardCrypto ChardIO ChardMonitorModel ChardRedis
        ChardServices ChardSettings ChardWeb GRDB Logging OrderedCollections
        """,
        "ChardMonitorModel": """
        CeleryProtocol CeleryWorker ChardAdmin ChardConsul ChardDurableProcesses ChardHTTP ChardIO ChardRabbitMQ
        ChardRabbitMQManagement ChardRedisBroker ChardStores ChardWeb ProcessEngine OrderedCollections
        """,
        "ChardOutbox": "CeleryWorker ChardAdmin ChardCrypto ChardIO ChardPostgres ChardStores ProcessEngine Logging",
        "ChardWeb": """
        CChardJose CeleryProtocol ChardConfig ChardCrypto ChardHTTP ChardIO ChardSettings Logging NIOCore
        OrderedCollections
        """,
        "Cluster": """
        CeleryWorker ChardConsul ChardHTTP ChardIO ChardNIOTLS ChardRedis ChardServices Logging NIOCore NIOHTTP1
        NIOPosix
        """,
        "ProcessEngine": """
        CeleryProtocol CeleryWorker ChardCompression ChardCrypto ChardDurableProcesses ChardIO ChardPostgres
        ChardServices ChardStores Logging OrderedCollections
        """,
    ],
    "Worker": [
        "CeleryWorker": """
        CeleryProtocol ChardBeat ChardChildProcesses ChardConfig ChardEngine ChardIO ChardPython
        ChardRabbitMQManagement ChardRedis ChardServices ChardState ChardStores ChardTelemetry ArgumentParser
        CoreMetrics DequeModule Instrumentation Logging OrderedCollections ServiceLifecycle Tracing UnixSignals
        """,
        "ChardBeat": """
        CeleryProtocol ChardClient ChardConsul ChardCrypto ChardHTTP ChardIO ChardKubernetes ChardRedis ChardServices
        ChardStores Logging OrderedCollections ServiceLifecycle Yams
        """,
        "ChardEngine": """
        CeleryProtocol ChardChildProcesses ChardClient ChardCompression ChardCrypto ChardHTTP ChardIO ChardPython
        ChardRedis ChardRedisBroker ChardServices ChardState ChardStores CoreMetrics DequeModule HeapModule Logging
        OrderedCollections Tracing
        """,
        "ChardMemory": "ChardClient ChardIO ChardState ChardStores OrderedCollections",
        "ChardPython": """
        CeleryProtocol ChardChildProcesses ChardClient ChardIO ChardServices ChardSettings Logging OrderedCollections
        """,
        "ChardServices": """
        CeleryProtocol ChardChildProcesses ChardClient ChardConsul ChardCrypto ChardHTTP ChardIO ChardRedis
        ChardSettings Logging OrderedCollections
        """,
        "ChardStores": """
        CeleryProtocol ChardClient ChardCompression ChardCrypto ChardIO ChardRedis DequeModule OrderedCollections
        """,
        "ChardTesting": "CeleryWorker ChardCompression ChardIO ChardMemory",
    ],
    "Client": [
        "ChardClient": """
        CeleryProtocol ChardBroker ChardCompression ChardCrypto ChardIO ChardRabbitMQ ChardRedis ChardRedisBroker
        ChardState Logging OrderedCollections ServiceLifecycle Tracing
        """,
        "ChardState": "ChardCompression ChardCrypto ChardIO ChardRedis Logging",
    ],
    "Brokers": [
        "ChardAMQP": "CChardOpenSSL CChardRabbitMQ CChardReactor ChardBroker ChardIO DequeModule Logging",
        "ChardBroker": "CeleryProtocol ChardIO ChardSettings Logging OrderedCollections",
        "ChardRabbitMQ": "CeleryProtocol ChardAMQP ChardIO DequeModule Logging",
        "ChardRabbitMQManagement": "ChardBroker ChardHTTP ChardIO ChardSettings",
        "ChardRedisBroker": "CeleryProtocol ChardBroker ChardIO ChardRedis DequeModule Logging",
    ],
    "Core": [
        "CeleryProtocol": "OrderedCollections Yams",
        "ChardConfig": "ChardIO Logging Yams",
        "ChardSchedules": "CeleryProtocol ChardConfig ChardIO",
        "ChardSettings": """
        CeleryProtocol ChardConfig ChardCrypto ChardIO ChardRedis ChardSchedules Logging OrderedCollections Yams
        """,
    ],
    "IO": [
        "ChardChildProcesses": "CChardProcess CChardReactor ChardIO ChardSystemCalls",
        "ChardCompression": "CChardCompression",
        "ChardConsul": "ChardHTTP ChardIO",
        "ChardCrypto": "CChardOpenSSL ChardIO",
        "ChardDocker": "ChardHTTP ChardIO",
        "ChardHTTP": "CChardCurl CChardOpenSSL CChardProcess ChardIO Tracing",
        "ChardIO": "CChardOpenSSL CChardReactor",
        "ChardKubernetes": "ChardHTTP ChardIO",
        "ChardMail": "CChardCurl ChardHTTP ChardIO",
        "ChardNIOTLS": "ChardIO Logging NIOCore",
        "ChardPostgres": "CChardLibpq ChardIO DequeModule Logging",
        "ChardRedis": "CChardHiredis CChardReactor ChardIO DequeModule",
        "ChardSystemCalls": "",
        "ChardTelemetry": "ChardHTTP ChardIO Logging Tracing",
    ],
]

let importsOfSources = Dictionary(uniqueKeysWithValues: sources.flatMap { $0.value.map { ($0.key, words($0.value)) } })

let tests: Layers = [
    "Apps": [
        "CeleryMonitorTests": """
        CeleryMonitor CeleryProtocol CeleryWorker ChardAdmin ChardAlerts ChardAMQP ChardBroker ChardClient
        ChardCompression ChardConsul ChardDeadLetters ChardHistory ChardHTTP ChardIO ChardMemory ChardMonitorModel
        ChardRabbitMQManagement ChardRedisBroker ChardTestClock ChardTestHistory ChardTestRandom ChardTestServers
        ChardTestWaiting ChardWeb GRDB HTTPTypes Hummingbird HummingbirdCore Logging Mustache NIOCore NIOEmbedded
        OrderedCollections
        """,
        "ChardCLITests": "CeleryWorker ChardAdmin ChardCLI ChardConfig ChardSettings ArgumentParser",
        "ChardGatewayTests": """
        CeleryWorker ChardClient ChardConfig ChardGateway ChardIO ChardRedis ChardServices ChardSettings ChardStores
        ChardTestClock ChardWeb NIOCore NIOEmbedded NIOHTTP1
        """,
    ],
    "AI": [
        "ChardAIClientsTests": "CeleryProtocol ChardAIClients ChardHTTP ChardIO ChardTestRandom ChardTestServers",
        "ChardAITests": "ChardAI ChardAITesting",
        "ChardBuiltinTasksTests": """
        CeleryProtocol CeleryWorker ChardAIClients ChardBuiltinTasks ChardInference ChardIO ChardSettings
        ChardTenantStore ChardTesting ChardTestServers ChardTestWaiting Logging OrderedCollections
        """,
        "ChardInferenceIntegrationTests": "ChardAIClients ChardHTTP ChardInference ChardTestWaiting",
        "ChardInferenceTests": """
        CeleryProtocol ChardAIClients ChardHTTP ChardInference ChardIO ChardTestRandom ChardTestWaiting Logging
        """,
        "ChardShardingTests": "ChardSharding",
        "ChardTenantStoreIntegrationTests": """
        CeleryProtocol ChardAIClients ChardAITesting ChardHTTP ChardPostgres ChardRedis ChardSharding ChardTenantStore
        ChardTestPorts ChardTestPrograms ChardTestServers ChardTestWaiting Logging
        """,
        "ChardTenantStoreTests": """
        CeleryProtocol ChardAIClients ChardAITesting ChardPostgres ChardSharding ChardTenantStore Logging
        """,
    ],
    "Features": [
        "ChardAdminTests": """
        CeleryProtocol ChardAdmin ChardAMQP ChardClient ChardConfig ChardEngine ChardHTTP ChardIO ChardRabbitMQ
        ChardRabbitMQManagement ChardRedis ChardSettings ChardTestSettings
        """,
        "ChardAlertsTests": """
        CeleryProtocol ChardAlerts ChardMonitorModel ChardTestHistory OrderedCollections
        """,
        "ChardAutoscalerTests": """
        CeleryProtocol CeleryWorker ChardAutoscaler ChardBeat ChardBroker ChardDocker ChardHTTP ChardKubernetes
        OrderedCollections
        """,
        "ChardDeadLettersTests": """
        CeleryProtocol CeleryWorker ChardAMQP ChardClient ChardDeadLetters ChardMemory ChardMonitorModel ChardRabbitMQ
        ChardTestHistory OrderedCollections
        """,
        "ChardDurableProcessesTests": "CeleryProtocol ChardDurableProcesses OrderedCollections",
        "ChardHistoryTests": """
        CeleryProtocol CeleryWorker ChardAlerts ChardAMQP ChardCrypto ChardHistory ChardIO ChardMonitorModel
        ChardTestHistory ChardTestRandom GRDB Logging OrderedCollections
        """,
        "ChardMonitorModelTests": """
        CeleryProtocol CeleryWorker ChardHTTP ChardMonitorModel ChardRabbitMQManagement OrderedCollections
        """,
        "ChardOutboxTests": "CeleryWorker ChardBroker ChardOutbox Logging",
        "ChardWebTests": "ChardHTTP ChardIO ChardWeb Logging",
        "ClusterTests": """
        CeleryWorker ChardAutoscaler ChardClient ChardConsul ChardEngine ChardHTTP ChardIO ChardServices Cluster
        """,
        "ProcessEngineIntegrationTests": "CeleryProtocol ChardPostgres ChardTestWaiting ProcessEngine",
    ],
    "Worker": [
        "CeleryWorkerTests": """
        CeleryProtocol CeleryWorker ChardAMQP ChardBeat ChardChildProcesses ChardClient ChardConfig ChardEngine
        ChardHTTP ChardIO ChardRabbitMQ ChardRabbitMQManagement ChardRedis ChardServices ChardSettings
        ChardTestSettings ChardTestWaiting Logging OrderedCollections
        """,
        "ChardBeatTests": """
        CeleryProtocol ChardBeat ChardClient ChardConfig ChardConsul ChardHTTP ChardMemory ChardRedis ChardSchedules
        ChardSettings ChardTestClock ChardTestSettings Logging
        """,
        "ChardEngineTests": """
        CeleryProtocol CeleryWorker ChardAMQP ChardChildProcesses ChardClient ChardConfig ChardDurableProcesses
        ChardEngine ChardHTTP ChardIO ChardRabbitMQ ChardRedis ChardSettings ChardState ChardStores ChardTestClock
        ChardTestSettings ChardTestWaiting Logging OrderedCollections
        """,
        "ChardPythonTests": "CeleryProtocol ChardConfig ChardPython ChardSettings",
        "ChardServicesTests": """
        ChardClient ChardConfig ChardRedis ChardServices ChardSettings ChardTestSettings ChardTestWaiting
        """,
        "ChardStoresTests": """
        CeleryProtocol ChardClient ChardConfig ChardEngine ChardMemory ChardRedis ChardSettings ChardStores
        ChardTestRandom ChardTestSettings OrderedCollections
        """,
        "ChardTestingTests": "CeleryWorker ChardState ChardTesting",
        "SimulationTests": """
        CeleryProtocol ChardClient ChardConfig ChardEngine ChardHTTP ChardIO ChardMemory ChardPython ChardRedis
        ChardSettings ChardTestClock ChardTestSettings ChardTestWaiting Logging OrderedCollections
        """,
    ],
    "Client": [
        "ChardClientTests": """
        CeleryProtocol CeleryWorker ChardAMQP ChardClient ChardCompression ChardConfig ChardCrypto ChardDurableProcesses
        ChardEngine ChardHTTP ChardIO ChardMemory ChardRedis ChardSettings ChardState ChardStores ChardTestPrograms
        ChardTestRandom ChardTestSettings ProcessEngine Logging OrderedCollections
        """,
        "ChardStateIntegrationTests": "ChardRedis ChardState ChardTestPorts ChardTestPrograms ChardTestWaiting Logging",
        "ChardStateTests": "ChardRedis ChardState ChardTestRandom",
    ],
    "Brokers": [
        "ChardAMQPTests": "CChardRabbitMQ ChardAMQP ChardIO ChardTestPrograms Logging",
        "ChardBrokerTests": """
        CeleryProtocol ChardBroker ChardClient ChardIO ChardMemory ChardRabbitMQ ChardRedis ChardRedisBroker
        ChardTestWaiting OrderedCollections
        """,
        "ChardRabbitMQManagementTests": """
        ChardAMQP ChardHTTP ChardIO ChardRabbitMQManagement ChardRedis ChardSettings ChardTestServers ChardTestWaiting
        NIOCore NIOPosix
        """,
        "ChardRabbitMQTests": "CeleryProtocol ChardAMQP ChardClient ChardConfig ChardRabbitMQ ChardSettings",
    ],
    "Core": [
        "CeleryProtocolTests": "CeleryProtocol ChardTestRandom OrderedCollections",
        "ChardSettingsTests": """
        CeleryProtocol CeleryWorker ChardAdmin ChardAMQP ChardBeat ChardClient ChardConfig ChardHTTP ChardIO ChardPython
        ChardRabbitMQ ChardRabbitMQManagement ChardRedis ChardServices ChardSettings ChardTestSettings
        OrderedCollections
        """,
    ],
    "IO": [
        "ChardChildProcessesTests": "ChardChildProcesses ChardIO",
        "ChardCompressionTests": "ChardCompression",
        "ChardConsulTests": "ChardConsul ChardHTTP ChardIO ChardRedis",
        "ChardDockerTests": "ChardDocker ChardHTTP ChardIO",
        "ChardHTTPTests": "ChardCompression ChardDocker ChardHTTP ChardIO ChardTestServers",
        "ChardIOTests": "ChardHTTP ChardIO ChardTestRandom ChardTestServers",
        "ChardMailTests": "ChardMail",
        "ChardNIOTLSTests": "ChardIO ChardNIOTLS ChardTestServers NIOCore NIOEmbedded",
        "ChardPostgresIntegrationTests": """
        ChardIO ChardPostgres ChardTestPorts ChardTestPrograms ChardTestWaiting Logging
        """,
        "ChardPostgresTests": "ChardIO ChardPostgres",
        "ChardRedisTests": "ChardIO ChardRedis ChardTestPorts ChardTestPrograms ChardTestServers",
        "ChardTelemetryTests": "ChardTelemetry Tracing",
    ],
    "Support": [
        "ChardTestClock": "ChardClient ChardIO",
        "ChardTestHistory": """
        CeleryProtocol ChardClient ChardConsul ChardDeadLetters ChardHistory ChardHTTP ChardMonitorModel Logging
        OrderedCollections
        """,
        "ChardTestPorts": "",
        "ChardTestPrograms": "ChardChildProcesses",
        "ChardTestRandom": "",
        "ChardTestServers": "ChardHTTP ChardIO ChardNIOTLS ChardTestPrograms NIOCore NIOPosix",
        "ChardTestSettings": """
        CeleryProtocol ChardAMQP ChardClient ChardMemory ChardRedis ChardSettings ChardStores ChardTestWaiting Logging
        """,
        "ChardTestWaiting": "",
    ],
]

let withFixtures = "CeleryProtocolTests ChardBeatTests ChardClientTests ChardDurableProcessesTests ChardEngineTests"

/// For each module, the files in its folder `Lua`, which are compiled into it. See `LuaLibrary`.
let luaFiles: [String: String] = [
    "ChardAdmin": "excess_privileges missing_permissions",
    "ChardBeat": """
    entry_claim_run entry_confirm_run entry_forget entry_import_run entry_reset entry_swap_current_run entry_write
    leader_lock_acquire leader_lock_renew leadership_begin
    """,
    "ChardCLI": "reencrypt_value",
    "ChardClient": """
    burst_join burst_leave checkpoint_fence checkpoint_read checkpoint_write chord_count_part chord_extend_claim
    chord_finish claim claim_end claim_list claim_read claim_swap claim_swapping end_mark_set
    expiring_set_add expiry failed_index failed_keep failed_remove follower_add follower_remove
    holding_queue_assign holding_queue_close_line
    holding_queue_keys holding_queue_list_free holding_queue_record_message lease_claim lease_confirm lease_end
    lease_list_due lease_mark_queued lease_renew lease_restore lease_store_result lease_take lock_take original_keys
    original_take_due original_unwatch original_watch receipt_take result_echo result_replace result_states result_store
    run_adopt run_complete_notice run_list_abandoned run_renew run_start slot_renew slot_take start_count start_uncount
    step step_begin step_creation step_doubt step_finish step_leave step_list_unfinished step_renew step_resolve
    step_track throttle_charge throttle_list_pauses throttle_pause throttle_record_pause throttle_resume throttle_state
    turn_list_busy turn_mark_busy turn_take value_swap
    """,
    "ChardEngine": "nonce_claim rate_ledger rate_refund rate_take",
    "ChardGateway": """
    abandon_tasks admit_tasks claim_expiry_checks claim_process_key claim_webhook_attempts claim_webhook_checks
    confirm_tasks count_process count_request count_usage drop_webhooks enqueue_webhook list_replicas move_tasks
    padded_time recent_report refund_process refund_usage register_webhooks report_replica rotate_api_key
    schedule_expiry_checks schedule_webhook settle_tasks settle_webhook store_app_state
    """,
    "ChardRedis": "clock ignore_maxmemory is_own lock_release permits",
    "ChardRedisBroker": """
    acknowledging broker counts deadlines delayed_add delayed_claim_listing delayed_list delayed_purge delayed_restore
    delays dropping exchange_declare existence fetching full_server index_score lease_acquire lease_begin lease_drop
    lease_hold lease_release lease_renew leasing lists ordering properties push queue_declare queue_declare_expiring
    queue_delete queue_exists queue_purge queue_restore_from queue_status queue_take recording records redelivery
    releasing requeuing screening server_time settings settle taking taking_due unacked_has_abandoned
    unacked_list_overdue unacked_restore waking
    """,
    "ChardState": """
    document_create document_delete document_expire document_find_writes document_header document_load document_put
    document_retire_writes document_update document_writing metric_delete metric_merge metric_retire state_announcement
    state_commit state_commit_delete state_commit_expire state_commit_write state_log state_replies state_versions
    weights_publish
    """,
    "ChardStores": """
    attempt_claim attempt_withdraw partition_assign partition_heartbeat partition_keys partition_leave partition_read
    partition_view revocation_mark token_check token_claim token_forget_name token_rule token_take_name
    """,
    "ChardTenantStore": """
    collection_begin_move collection_begin_write layout_announce layout_finish layout_state rebalance_hold
    """,
]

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
    program("helpdesk-worker", in: "Examples/helpdesk/Sources/helpdesk-worker", uses: "ChardAI"),
    .testTarget(
        name: "HelpdeskTests",
        dependencies: imports("helpdesk-worker ChardAITesting"),
        path: "Examples/helpdesk/Tests/HelpdeskTests"
    ),
    program(
        "word-count-service",
        in: "Examples/word-count/Sources/word-count-service",
        uses: "ChardAI Hummingbird ServiceLifecycle UnixSignals"
    ),
    program(
        "lifecycle-worker",
        in: "Tests/Lifecycle/worker",
        uses: "ChardAI Metrics MetricsTestKit ServiceLifecycle UnixSignals"
    ),
    program("ledger-worker", in: "Tests/Ledger/worker", uses: "ChardAI"),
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
    products: ["CeleryWorker", "ChardAI", "ChardAITesting", "ChardClient", "ChardTesting", "Cluster", "ProcessEngine"]
        .map {
            .library(name: $0, targets: [$0])
        } + [.executable(name: "chard", targets: ["ChardCLI"])],
    dependencies: libraries.map { repository, version, _ in
        // By default Hummingbird also builds swift-configuration, which Chard does not use.
        let traits: Set<Package.Dependency.Trait> =
            repository.hasSuffix("/hummingbird") ? ["FullFoundation"] : [.defaults]
        return .package(url: "https://github.com/\(repository)", from: version, traits: traits)
    },
    targets: targets(sources, in: "Sources") + targets(tests, in: "Tests") + systemLibraries + programs,
    swiftLanguageModes: [.v6]
)

// MARK: - From the tables to targets

@MainActor func targets(_ layers: Layers, in root: String) -> [Target] {
    layers.flatMap { layer, modules in
        modules.map { name, uses -> Target in
            let path = "\(root)/\(layer)/\(name)"
            if name == "ChardCLI" { return program(name, in: path, uses: uses) }
            guard name.hasSuffix("Tests") else {
                return .target(name: name, dependencies: imports(uses), path: path, resources: luaResources(name))
            }
            let resources: [Resource] = words(withFixtures).contains(name) ? [.copy("Fixtures")] : []
            return .testTarget(name: name, dependencies: imports(uses), path: path, resources: resources)
        }
    }
}

@MainActor func program(_ name: String, in path: String, uses: String) -> Target {
    .executableTarget(name: name, dependencies: imports(uses), path: path, resources: luaResources(name))
}

@MainActor func luaResources(_ module: String) -> [Resource] {
    words(luaFiles[module] ?? "").map { .embedInCode("Lua/\($0).lua") }
}

@MainActor func imports(_ modules: String) -> [Target.Dependency] {
    withIndirectImports(words(modules)).map { name in
        let library = libraries.first { words($0.modules).contains(name) }
        return library.map { .product(name: name, package: lastPart($0.repository)) } ?? .target(name: name)
    }
}

/// SwiftPM compiles a module again only when a direct dependency has changed. A type that the module gets through a
/// third one would keep its old layout there, and the program would crash.
@MainActor func withIndirectImports(_ modules: [String]) -> [String] {
    var found = modules
    var next = 0
    while next < found.count {
        found += (importsOfSources[found[next]] ?? []).filter { importsOfSources[$0] != nil && !found.contains($0) }
        next += 1
    }
    return found
}

func system(_ path: String, pkgConfig: String? = nil, apt: String? = nil) -> Target {
    let providers: [SystemPackageProvider]? = apt.map { [.apt(words($0))] }
    return .systemLibrary(name: lastPart(path), path: "Sources/\(path)", pkgConfig: pkgConfig, providers: providers)
}

func words(_ text: String) -> [String] { text.split(whereSeparator: \.isWhitespace).map(String.init) }
func lastPart(_ path: String) -> String { String(path.split(separator: "/").last ?? "") }

// MARK: - Build settings

let sharingTheCallersExecutor = [
    "CeleryWorker", "ChardAdmin", "ChardBeat", "ChardBroker", "ChardClient", "ChardConfig", "ChardEngine",
    "ChardMemory",
    "ChardPython", "ChardRabbitMQ", "ChardRedisBroker", "ChardServices", "ChardSettings", "ChardStores", "ChardTesting",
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
    let flags = ["-Osize", "-assert-config", "Debug"]
    for target in package.targets where names.contains(target.name[...]) {
        target.swiftSettings?.append(.unsafeFlags(flags, .when(configuration: .debug)))
    }
}

// A package that depends on Chard compiles it once. One process for each module, and debug information only for
// backtraces, make that build faster. Chard's own scripts set this variable, and choose their flags themselves.
if Context.environment["CHARD_OPTIMISED"] == nil {
    let flags = "-wmo -num-threads 2 -no-emit-module-separately-wmo -disable-batch-mode -Xfrontend -gline-tables-only"
    for target in package.targets where target.type == .regular && target.name != "CChardCommit" {
        target.swiftSettings?.append(.unsafeFlags(words(flags), .when(configuration: .debug)))
    }
}

// The commit for `chard --version` is in a header that scripts/lib.sh writes. `Context.gitInformation` would go stale,
// because SwiftPM caches the evaluated manifest across commits.
if let header = Context.environment["CHARD_COMMIT_HEADER"] {
    for target in package.targets where target.name == "CChardCommit" {
        target.cSettings = [.define("CHARD_COMMIT_HEADER", to: "\"\(header)\"")]
    }
}

// The fuzzer links libFuzzer, so only `make fuzz` builds it.
if Context.environment["CHARD_FUZZ"] != nil {
    package.targets.append(
        program(
            "chard-fuzz",
            in: "Tests/Fuzz/Targets",
            uses: """
                CeleryProtocol ChardAMQP ChardChildProcesses ChardConfig ChardDurableProcesses ChardEngine ChardHTTP
                ChardIO ChardPostgres ChardRedis ChardSettings OrderedCollections
                """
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
