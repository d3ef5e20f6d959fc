// `import ChardAITesting` is all that a test needs.
@_exported public import ChardAI
@_exported public import ChardTesting
