/// One rule about one subject, from the moment it is not as it should be.
package struct Alert: Sendable, Hashable {
    package enum Phase: String, Sendable, Hashable {
        /// Bad, and not yet for long enough.
        case pending
        case firing
    }

    package var rule: String
    package var subject: String
    package var severity: Finding.Severity
    package var phase: Phase
    /// Since when it is bad; seconds since 1970.
    package var since: Double
    /// When it began to fire.
    package var fired: Double?
    /// Since when it is good again while it still fires.
    package var goodSince: Double?
    package var value: Double
    package var text: String
    package var advice: String
    /// Who said that he knows.
    package var acknowledgedBy: String?
    /// Whether those who are to know have been told: it is in the queue of each notifier, or was silenced.
    package var isTold = false
    package var topic: AlertTopic?

    package init(
        rule: String,
        subject: String,
        severity: Finding.Severity,
        phase: Phase,
        since: Double,
        fired: Double? = nil,
        goodSince: Double? = nil,
        value: Double,
        text: String,
        advice: String,
        acknowledgedBy: String? = nil,
        isTold: Bool = false,
        topic: AlertTopic? = nil
    ) {
        (self.rule, self.subject, self.severity, self.phase, self.since) = (rule, subject, severity, phase, since)
        (self.fired, self.goodSince, self.value, self.text, self.advice) = (fired, goodSince, value, text, advice)
        (self.acknowledgedBy, self.isTold, self.topic) = (acknowledgedBy, isTold, topic)
    }

    package var key: AlertKey { AlertKey(rule: rule, subject: subject) }

    package var firing: FiringAlert {
        FiringAlert(
            rule: rule,
            subject: subject,
            severity: severity,
            text: text,
            advice: advice,
            since: fired ?? since,
            isAcknowledged: acknowledgedBy != nil,
            topic: topic
        )
    }
}

package struct AlertKey: Sendable, Hashable {
    package var rule: String
    package var subject: String

    package init(rule: String, subject: String) { (self.rule, self.subject) = (rule, subject) }
}

/// An alert that is over.
package struct PastAlert: Sendable, Hashable, Codable {
    package var rule: String
    package var subject: String
    package var severity: Finding.Severity
    package var text: String
    package var fired: Double
    package var resolved: Double
    package var acknowledgedBy: String?
    /// Whether people knew of it, so that they hear of its end.
    var wasTold = true
    package var topic: AlertTopic?

    package init(
        rule: String,
        subject: String,
        severity: Finding.Severity,
        text: String,
        fired: Double,
        resolved: Double,
        acknowledgedBy: String?,
        wasTold: Bool = true,
        topic: AlertTopic? = nil
    ) {
        (self.rule, self.subject, self.severity, self.text, self.fired) = (rule, subject, severity, text, fired)
        (self.resolved, self.acknowledgedBy, self.wasTold, self.topic) = (resolved, acknowledgedBy, wasTold, topic)
    }
}
