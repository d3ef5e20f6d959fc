/// Every rule; a new one is a line here.
package enum AlertRules {
    package static let all: [any AlertRule.Type] = [
        ErrorRateRule.self, OldestMessageRule.self, NoConsumerRule.self, DeadLettersRule.self, WorkerLostRule.self,
        WorkerCPURule.self, WorkerMemoryRule.self, CacheHitsRule.self, RedisLagRule.self, ScheduleRule.self,
        BrokerAlarmRule.self, BrokerNodeRule.self, BrokerSilentRule.self, ServiceHealthRule.self,
        AutoscalerLimitRule.self, StuckProcessRule.self, ProcessDecisionRule.self,
        DependencyRule.self, NoProgressRule.self,
        ProcessFailedRule.self, ProcessCompletedRule.self, ParkedTasksRule.self, StuckDelaysRule.self,
        CertificateRule.self,
        TaskFailingRule.self, WorkerFailingRule.self, TaskStuckRule.self, QueueStalledRule.self, TaskMemoryRule.self,
        TaskSlowRule.self, TaskMissingRule.self, TaskLostRule.self,
    ]

    /// Those that tell what has happened.
    static let events = Set(all.filter { $0.isEvent }.map { $0.name })
}
