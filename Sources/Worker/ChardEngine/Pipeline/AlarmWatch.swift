/// Stops moving messages when the broker blocks publishers, and moves the held ones when it accepts messages again.
final class AlarmWatch: Sendable {
    private let alarm: BrokerAlarm
    private let observer: Int

    init(_ postponement: Postponement) {
        alarm = postponement.pool.alarm
        observer = alarm.addObserver { [weak postponement] isActive in
            guard let postponement else { return }
            let pool = postponement.pool
            if isActive { pool.unmoved.alarmBegan(exemptsWaiting: !pool.mayMove) }
            pool.runners.change { $0.setBrokerBlocked(isActive) }
            pool.adjustAll()
            guard !isActive else { return }
            postponement.resources.tokens.alarmEnded()
            for lane in pool.lanes.all { postponement.reconsider(lane) }
        }
    }

    deinit { alarm.removeObserver(observer) }
}
