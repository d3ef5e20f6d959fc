import ChardAI

/// A help desk that answers questions from each tenant's own articles. It has tasks on each of the four queues.
///
/// The routes in queues.yaml select a task's queue by its name.
@main
struct HelpdeskWorker {
    static func main() async { await ChardWorker.run(register) }

    static func register(in celery: Celery) {
        celery.register(AddArticles.self)
        celery.register(EditArticle.self)
        celery.register(RateArticle.self)
        celery.register(Answer.self)
        celery.register(Reindex.self)
        celery.register(CheckTenant.self)
    }
}
