#ifndef CHARD_COMMIT_H
#define CHARD_COMMIT_H

/// The abbreviated commit that this program was built from, or an empty string if it is unknown.
const char *_Nonnull chard_commit(void);

#endif
