import ChardMonitorModel
import Foundation
import Hummingbird
import ServiceLifecycle

/// `GET /changes/tasks?state=FAILURE`: what lies in `<main>` of that page, as Server-Sent Events, when it is different: first
/// whole (`main`), then how it differs from the one before (`change`, a `PageDifference`). `GET /stream/…` sends it whole each
/// time, which pages of older versions expect.
///
/// A page is rendered at most once a second, when one of its topics has changed, and sent when what it shows has. A
/// comment every 15 seconds keeps the stream open; the event `end` says that the login has ended.
struct LiveStream: Sendable {
    let pages: PageHandler
    let streams: EventStreams

    /// Before a page's own path. Not `/live`, by which orchestrators ask whether the monitor lives.
    enum Kind: String, CaseIterable, Sendable {
        case changes = "/changes"
        case whole = "/stream"
    }

    let kind: Kind
    private static let pause = Duration.seconds(1)

    /// The page is already on the screen, so an update may wait for slow workers.
    private func patience() -> FailFastScope { FailFastScope(limit: max(.seconds(5), pages.monitor.settings.pageTimeout)) }

    func response<P: Page>(_ type: P.Type, _ request: Request, _ context: WebContext) async throws -> Response {
        var asked = try pages.asked(request, context)
        asked.path = String(asked.path.dropFirst(kind.rawValue.count))
        let surroundings = pages.surroundings(asked, context, request)
        let page = try P(asked)
        let zone = ViewerTimeZone(request)
        return try streams.response(request, context) { events in
            var sent: String?
            let topics = page.topics.union([.dependencies])
            for await _ in Self.occasions(topics, pages.monitor.changes).cancelOnGracefulShutdown() {
                guard events.isAlive() else { return try await events.send("end", "") }
                let began = ContinuousClock.now
                do {
                    let html = try await pages.content(page, surroundings, in: zone, patience()).main
                    if sent == html {
                        try await events.beat()
                    } else if kind == .changes, let sent {
                        try await events.send("change", PageDifference(from: sent, to: html).json)
                    } else {
                        try await events.send("main", html)
                    }
                    sent = html
                } catch let error as PageError {
                    try await events.send("failure", ActionRunner.text(error))
                }
                // The page of a huge run must not keep a core busy for as long as its tab is open.
                try await Task.sleep(for: min(max(Self.pause, began.duration(to: .now) * 2), .seconds(5)))
            }
        }
    }

    /// When to look: at once, when a topic has changed, and at least every 15 seconds.
    private static func occasions(_ topics: Set<Topic>, _ changes: ChangeHub) -> AsyncStream<Void> {
        AsyncStream(bufferingPolicy: .bufferingNewest(1)) { continuation in
            continuation.yield()
            var seconds = 15
            for case .every(let number) in topics { seconds = min(seconds, number) }
            let work = Task {
                await withTaskGroup(of: Void.self) { [seconds] group in
                    group.addTask { for await _ in changes.listen(topics) { continuation.yield() } }
                    group.addTask {
                        while (try? await Task.sleep(for: .seconds(seconds))) != nil { continuation.yield() }
                    }
                }
            }
            continuation.onTermination = { _ in work.cancel() }
        }
    }
}
