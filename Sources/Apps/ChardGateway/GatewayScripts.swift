import ChardRedis

/// The gateway's Redis scripts. Each is a file in the folder `Lua`, which describes its arguments and its reply.
enum GatewayScripts {
    static let library = LuaLibrary.standard.adding([
        "count_usage": PackageResources.count_usage_lua,
        "padded_time": PackageResources.padded_time_lua,
        "recent_report": PackageResources.recent_report_lua,
        "refund_usage": PackageResources.refund_usage_lua,
        "schedule_webhook": PackageResources.schedule_webhook_lua,
    ])

    // MARK: Tasks

    static let admitTasks = library.script(PackageResources.admit_tasks_lua)
    static let confirmTasks = library.script(PackageResources.confirm_tasks_lua)
    static let abandonTasks = library.script(PackageResources.abandon_tasks_lua)
    static let moveTasks = library.script(PackageResources.move_tasks_lua)
    static let settleTasks = library.script(PackageResources.settle_tasks_lua)

    // MARK: Results

    static let scheduleExpiryChecks = library.script(PackageResources.schedule_expiry_checks_lua)
    static let claimExpiryChecks = library.script(PackageResources.claim_expiry_checks_lua)
    static let storeAppState = library.script(PackageResources.store_app_state_lua)

    // MARK: Limits

    static let countRequest = library.script(PackageResources.count_request_lua)
    static let countProcess = library.script(PackageResources.count_process_lua)
    static let refundProcess = library.script(PackageResources.refund_process_lua)

    // MARK: Webhooks

    static let registerWebhooks = library.script(PackageResources.register_webhooks_lua)
    static let claimWebhookChecks = library.script(PackageResources.claim_webhook_checks_lua)
    static let enqueueWebhook = library.script(PackageResources.enqueue_webhook_lua)
    static let dropWebhooks = library.script(PackageResources.drop_webhooks_lua)
    static let claimWebhookAttempts = library.script(PackageResources.claim_webhook_attempts_lua)
    static let settleWebhook = library.script(PackageResources.settle_webhook_lua)

    // MARK: Keys

    static let rotateAPIKey = library.script(PackageResources.rotate_api_key_lua)
    static let claimProcessKey = library.script(PackageResources.claim_process_key_lua)

    // MARK: Replicas

    static let reportReplica = library.script(PackageResources.report_replica_lua)
    static let listReplicas = library.script(PackageResources.list_replicas_lua)
}
