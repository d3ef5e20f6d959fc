#include "ChardCommit.h"

// scripts/lib.sh writes this header. A new commit therefore recompiles only this file.
#ifdef CHARD_COMMIT_HEADER
#include CHARD_COMMIT_HEADER
#else
#define CHARD_COMMIT ""
#endif

const char *chard_commit(void) { return CHARD_COMMIT; }
