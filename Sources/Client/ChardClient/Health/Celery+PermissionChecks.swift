extension Celery {
    /// A health check that names the missing permission while Redis denies a command. Otherwise there is none.
    package var permissionChecks: [ProcessHealth.Check] {
        denials.review()
        let verdict = denials.verdict
        return verdict == .fine ? [] : [ProcessHealth.Check("redis_permissions", verdict)]
    }
}
