import Testing

@testable import CeleryMonitor

/// What the pages say before anything is configured or has happened.
struct EmptyPagesTests {
    private static let advice: [(page: any Page.Type, words: String)] = [
        (WorkersPage.self, "Start one with chard worker -E"), (TasksPage.self, "Start workers with -E"),
        (WorkflowsPage.self, "chain"), (ProcessesPage.self, "processes.url"),
        (AlertsPage.self, "Set webhook, slack or email"), (AuditPage.self, "will appear here"),
        (ShardsPage.self, "shards.servers"), (ServicesPage.self, "consul.url"),
        (AutoscalerPage.self, "run chard autoscale"),
    ]

    @Test func emptyPagesSayWhatToDo() async throws {
        let site = try await OfflineMonitor()
        for (page, words) in Self.advice {
            let text = try await site.show(page).text
            #expect(text.contains(words), "\(page.path)")
        }
    }

    @Test(arguments: [Section.processes, .approvals, .services, .autoscaler, .shards])
    func anUnconfiguredPageIsInTheMenuOnlyWhileItIsOpen(section: Section) async throws {
        let monitor = try await OfflineMonitor().monitor
        #expect(!monitor.sections(current: .overview).contains(section))
        #expect(monitor.sections(current: section).contains(section))
    }
}
