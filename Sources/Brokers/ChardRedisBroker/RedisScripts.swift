import ChardRedis

/// The broker's scripts, from the files in `Lua`. They contain the names of the keys, so each broker has its own.
///
/// Redis does not undo a script that fails, so each writes a message to its new place before it removes it from the old
/// one. None parses or encodes JSON, because Lua's `cjson` changes numbers and empty lists.
final class RedisScripts: Sendable {
    /// What a consumer does after a fetch.
    enum Next: Int {
        /// The queue may have more messages.
        case fetch = 0
        /// It is the first idle consumer, and asks Redis to report a change of the lists.
        case watch = 1
        /// Another consumer will wake it.
        case wait = 2
        /// The queue was deleted, or one of its keys has the wrong type.
        case cancel = 3
    }

    let settle: RedisScript
    let push: RedisScript

    let beginLease: RedisScript
    let renewLease: RedisScript
    let releaseLease: RedisScript
    let holdMessages: RedisScript
    let acquireProperty: RedisScript
    let dropProperty: RedisScript

    let declareExchange: RedisScript
    let declareQueue: RedisScript
    let declareExpiringQueue: RedisScript
    let queueExists: RedisScript
    let queueStatus: RedisScript
    let takeMessage: RedisScript
    let purgeQueue: RedisScript
    let deleteQueue: RedisScript
    let restoreFromQueue: RedisScript

    let addDelayed: RedisScript
    let purgeDelayed: RedisScript
    let restoreDelayed: RedisScript
    let claimDelayedListing: RedisScript
    let listDelayed: RedisScript

    let listOverdue: RedisScript
    let restoreOverdue: RedisScript
    let hasAbandonedMessages: RedisScript

    init(_ keys: RedisKeys) {
        let library = LuaLibrary.broker.adding(["settings": Self.settingsFile(for: keys)])

        settle = library.script(PackageResources.settle_lua)
        push = library.script(PackageResources.push_lua)

        beginLease = library.script(PackageResources.lease_begin_lua)
        renewLease = library.script(PackageResources.lease_renew_lua)
        releaseLease = library.script(PackageResources.lease_release_lua)
        holdMessages = library.script(PackageResources.lease_hold_lua)
        acquireProperty = library.script(PackageResources.lease_acquire_lua)
        dropProperty = library.script(PackageResources.lease_drop_lua)

        declareExchange = library.script(PackageResources.exchange_declare_lua)
        declareQueue = library.script(PackageResources.queue_declare_lua)
        declareExpiringQueue = library.script(PackageResources.queue_declare_expiring_lua)
        queueExists = library.script(PackageResources.queue_exists_lua)
        queueStatus = library.script(PackageResources.queue_status_lua)
        takeMessage = library.script(PackageResources.queue_take_lua)
        purgeQueue = library.script(PackageResources.queue_purge_lua)
        deleteQueue = library.script(PackageResources.queue_delete_lua)
        restoreFromQueue = library.script(PackageResources.queue_restore_from_lua)

        addDelayed = library.script(PackageResources.delayed_add_lua)
        purgeDelayed = library.script(PackageResources.delayed_purge_lua)
        restoreDelayed = library.script(PackageResources.delayed_restore_lua)
        claimDelayedListing = library.script(PackageResources.delayed_claim_listing_lua)
        listDelayed = library.script(PackageResources.delayed_list_lua)

        listOverdue = library.script(PackageResources.unacked_list_overdue_lua)
        restoreOverdue = library.script(PackageResources.unacked_restore_lua)
        hasAbandonedMessages = library.script(PackageResources.unacked_has_abandoned_lua)
    }

    /// `settings.lua` with the broker's values in place of its examples.
    private static func settingsFile(for keys: RedisKeys) -> [UInt8] {
        let suffixes = keys.settings.prioritySteps.map { literal(keys.suffix(ofStep: $0)) }
        let values = [
            "key_prefix": literal(keys.settings.keyPrefix),
            "own_prefix": literal(keys.own),
            "separator": literal(keys.settings.separator),
            "priority_suffixes": "{\(suffixes.joined(separator: ", "))}",
            "unacked_key": literal(keys.unacked),
            "unacked_index_key": literal(keys.unackedIndex),
            "store_name": literal(keys.store),
            "wake_channel_prefix": literal(keys.wake),
            "lease_time": String(Int(keys.settings.lease / .milliseconds(1))),
        ]

        var file = ""
        let lines = String(decoding: PackageResources.settings_lua, as: UTF8.self).split(separator: "\n")
        for line in lines where line.hasPrefix("local ") {
            let name = String(line.split(separator: " ")[1])
            guard let value = values[name] else { preconditionFailure("the broker has no value for \(name)") }
            file += "local \(name) = \(value)\n"
        }
        return Array(file.utf8)
    }

    /// A Lua string with every byte but letters escaped, so that no setting can end it.
    private static func literal(_ text: String) -> String {
        let bytes = text.utf8.map { byte in
            let isLetter = (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20)
            return isLetter ? String(Unicode.Scalar(byte)) : "\\\(byte)"
        }
        return "'\(bytes.joined())'"
    }
}
