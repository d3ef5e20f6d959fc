/// The SQLSTATE codes that the tenant store tells apart, under their names in PostgreSQL's manual.
enum SQLState {
    static let uniqueViolation = "23505"
    static let exclusionViolation = "23P01"
    static let readOnlyTransaction = "25006"
    static let triggeredDataChangeViolation = "27000"
    static let undefinedColumn = "42703"
    static let invalidForeignKey = "42830"
    static let undefinedFunction = "42883"
    static let undefinedTable = "42P01"
    static let invalidColumnReference = "42P10"
    static let raiseException = "P0001"
}
