/// A command line that Celery's parser rejects, or that has an option of Celery's that Chard does not support.
package struct PythonUsageError: Error, CustomStringConvertible {
    package let description: String
}
