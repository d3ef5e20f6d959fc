import CeleryProtocol
import ChardIO
import OrderedCollections
import Synchronization

/// Handles messages while they have no slot: when they arrive, are requeued, or are moved to wait elsewhere.
extension Intake {
    /// Passes the deliveries of one read to the scheduler.
    ///
    /// - Parameters:
    ///   - without: The indices of the queues whose deliveries are skipped.
    ///   - except: The indices of single deliveries that are skipped.
    package func receive(_ batch: DeliveryBatch, lanes: [Lane], without: Set<Int> = [], except: Set<Int> = []) {
        let batch = parts.pool.unmoved.counting(batch)
        var except = except
        var delayed: OrderedDictionary<Int, [DelayedMessage]> = [:]
        for (index, frame) in batch.deliveries.enumerated() {
            guard let queueIndex = Lane.index(ofChannel: frame.channel), queueIndex < lanes.count else { continue }
            let lane = lanes[queueIndex]
            guard frame.origin != .queue || lane.isTurn(batch, index) else { continue }

            let epoch = lane.epoch.load(ordering: .relaxed)
            let entry = PriorityDispatch.Entry(batch: batch, index: index, epoch: epoch, receivedAt: clock.now)
            let isSkipped = without.contains(queueIndex) || except.contains(index)
            if case .fetch(let id) = frame.origin {
                guard parts.broker.fetches.answer(id, isSkipped ? .unavailable : .message(entry)) else { continue }
            } else if isSkipped {
                continue
            } else if lane.isShared, let eta = nearETA(of: entry) {
                delayed[queueIndex, default: []].append(DelayedMessage(entry, dueAt: eta))
            } else if frame.origin == .delayQueue {
                parts.broker.inBackground(clock) { await self.passOnDelayed(entry, lane: queueIndex) }
            } else {
                continue
            }
            except.insert(index)
        }

        for (queueIndex, messages) in delayed { parts.verdicts.postponement.hold(messages, in: lanes[queueIndex]) }
        parts.pool.runners.push(batch, lanes: lanes, without: without, except: except, at: clock.now)
    }

    /// The ETA of a message that the broker has delayed, unless it needs another delay there. Only that header is read,
    /// so that the message gets its position at once.
    private func nearETA(of entry: PriorityDispatch.Entry) -> Timestamp? {
        let properties = Array(entry.batch.bytes[entry.batch.deliveries[entry.index].properties])
        guard let eta = RawHeaders(ofProperties: properties).text("eta").flatMap(Timestamp.init(iso:)) else {
            return nil
        }
        return Duration.microseconds(eta.microsecondsSince1970 - clock.wallTime) <= Celery.holdLimit ? eta : nil
    }

    /// Removes the messages that have not started, of one queue or of all. The caller requeues them, unless the broker
    /// has done so. Delayed messages stay for as long as they can start here.
    package func removeWaiting(lane queueIndex: Int?) -> [Delivery] {
        let lanes = queueIndex.map { [parts.pool.lanes[$0]] } ?? parts.pool.lanes.all
        let delayed = lanes.flatMap(parts.verdicts.postponement.removeObsolete)
        return delayed
            + parts.pool.runners.removeWaiting(lane: queueIndex, isAll: true).map {
                Delivery($0.entry, lane: parts.pool.lanes[$0.lane])
            }
    }

    /// The run of a message that has no slot. Nil if the message cannot be decoded, or names no task of this worker.
    /// Such a message is rejected when it gets a slot.
    func slotlessRun(of entry: PriorityDispatch.Entry, lane queueIndex: Int) -> TaskRun? {
        let delivery = Delivery(entry, lane: parts.pool.lanes[queueIndex], hasSlot: false)
        guard let message = entry.message ?? (try? context.decode(delivery)),
            let known = parts.overrides.applied(to: delivery.lane.task(named: message.task))
        else { return nil }
        let holds = parts.flow.holds(of: delivery, message, known)
        let run = TaskRun(delivery: delivery, message: message, known: known, holds: holds)
        if entry.passed != GateRecord() { run.state.withLock { $0.passed = entry.passed } }
        return run
    }

    /// Applies the gates that acquire nothing. If they pass the message, it waits for a slot again.
    func handleWithoutSlot(_ entry: PriorityDispatch.Entry, lane queueIndex: Int) async {
        guard let run = slotlessRun(of: entry, lane: queueIndex) else {
            return parts.pool.runners.push(entry, lane: queueIndex)
        }
        let verdict = await check(run, against: parts.gates.withoutSlot)
        guard verdict.isPass else { return await parts.verdicts.handle(run, verdict) }
        run.state.withLock { $0.passed.isDebounced = true }
        reschedule([run])
    }

    /// Applies the gates that a message must pass before it is copied, and releases what it holds. Returns false if a
    /// gate has stopped the message.
    ///
    /// - Parameter dropsDuplicates: Whether to drop the message now if it is a duplicate, instead of letting it wait
    ///   for a limit.
    func prepareMove(of run: TaskRun, dropsDuplicates: Bool = false) async -> Bool {
        // A copy is signed again, so a replay must not be copied. Revocations are checked because the next worker may
        // not know of them.
        var verdict = await check(run, against: parts.gates.replay)
        if verdict.isPass, case .refuse(let refusal) = parts.gates.admission.check(run) { verdict = .refuse(refusal) }
        if verdict.isPass, dropsDuplicates { verdict = await check(run, against: [parts.gates.unique]) }
        guard verdict.isPass else {
            await parts.verdicts.handle(run, verdict)
            return false
        }

        _ = await parts.runs.release.settle(run, as: .waiting)
        // A slot that an earlier version of Chard has reserved for the message does not pass to the copy.
        parts.runs.release.release(run.delivery, run.holds)
        return true
    }

    /// Moves messages to the end of their queue, for other workers.
    func giveAway(_ entries: [PriorityDispatch.Entry], lane queueIndex: Int) async {
        var runs: [TaskRun] = []
        for entry in entries {
            guard let run = slotlessRun(of: entry, lane: queueIndex) else {
                parts.pool.runners.push(entry, lane: queueIndex)
                continue
            }
            if await prepareMove(of: run) { runs.append(run) }
        }
        reschedule(await parts.mover.move(runs, toTurnQueue: false))
    }

    /// Returns runs to the scheduler, or requeues them during a shutdown.
    private func reschedule(_ runs: [TaskRun]) {
        for run in runs {
            guard !parts.broker.isDraining.load(ordering: .relaxed) else {
                parts.broker.giveBack(run.delivery)
                continue
            }
            var entry = PriorityDispatch.Entry(run)
            entry.rank = .due
            parts.pool.runners.push(entry, lane: run.delivery.lane.index)
        }
    }

    /// Delays a message from a delay queue again, or moves it to the turn queue, from where it passes all gates.
    private func passOnDelayed(_ entry: PriorityDispatch.Entry, lane queueIndex: Int) async {
        guard let run = slotlessRun(of: entry, lane: queueIndex) else {
            return parts.broker.giveBack(Delivery(entry, lane: parts.pool.lanes[queueIndex]))
        }
        if case .wait(.until(let eta)) = parts.gates.admission.check(run) {
            return await parts.verdicts.handle(run, .wait(.until(eta)))
        }
        let now = Timestamp(microsecondsSince1970: clock.wallTime)
        parts.verdicts.postponement.hold([DelayedMessage(entry, dueAt: now)], in: run.delivery.lane)
    }

    /// Moves due messages to the turn queue, in their order. One that is not moved starts here, unless it is from a
    /// delay queue. That one is requeued, and the broker then moves it to its own queue.
    func passOn(_ entries: [PriorityDispatch.Entry], lane queueIndex: Int) async {
        let lane = parts.pool.lanes[queueIndex]
        var runs: [TaskRun] = []
        for entry in entries {
            if let run = slotlessRun(of: entry, lane: queueIndex) {
                runs.append(run)
            } else {
                parts.broker.giveBack(Delivery(entry, lane: lane))
            }
        }

        // After `cancel_consumer`, the turn queue may have no consumer left.
        if lane.isConsumed.load(ordering: .relaxed) { runs = await parts.mover.move(runs, toTurnQueue: true) }
        for run in runs {
            if run.delivery.frame.origin == .delayQueue {
                parts.broker.giveBack(run.delivery)
            } else {
                reschedule([run])
            }
        }
    }
}
