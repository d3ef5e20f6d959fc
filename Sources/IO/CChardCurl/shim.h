#pragma once
// libcurl's macros check the arguments of variadic functions; here each has a type of its own.
#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>
#include <sys/epoll.h>

// curl_easy_setopt, curl_multi_setopt and curl_easy_getinfo are variadic, which Swift cannot import.
static inline CURLcode chard_curl_set(CURL *transfer, CURLoption option, long value) {
  return curl_easy_setopt(transfer, option, value);
}
static inline CURLcode chard_curl_set_text(CURL *transfer, CURLoption option, const char *text) {
  return curl_easy_setopt(transfer, option, text);
}
static inline CURLcode chard_curl_set_list(CURL *transfer, CURLoption option, struct curl_slist *list) {
  return curl_easy_setopt(transfer, option, list);
}
// Enumerations, macros or numbers of other sizes, as libcurl's version has it.
static const long chard_curl_tls12 = CURL_SSLVERSION_TLSv1_2;
static const long chard_curl_tls13 = CURL_SSLVERSION_TLSv1_3;
static const long chard_curl_always_tls = CURLUSESSL_ALL;
// Goes on with the other recipients of a mail when some are refused.
static inline CURLcode chard_curl_allow_refusals(CURL *transfer) {
#if LIBCURL_VERSION_NUM >= 0x080200
  return curl_easy_setopt(transfer, CURLOPT_MAIL_RCPT_ALLOWFAILS, 1L);
#else
  return curl_easy_setopt(transfer, CURLOPT_MAIL_RCPT_ALLLOWFAILS, 1L);
#endif
}
// Where libcurl writes why a transfer failed; CURL_ERROR_SIZE bytes.
static inline CURLcode chard_curl_set_reason(CURL *transfer, char *reason) {
  return curl_easy_setopt(transfer, CURLOPT_ERRORBUFFER, reason);
}
// Copies the body.
static inline CURLcode chard_curl_set_body(CURL *transfer, const void *body, size_t size) {
  CURLcode code = curl_easy_setopt(transfer, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)size);
  return code != CURLE_OK ? code : curl_easy_setopt(transfer, CURLOPT_COPYPOSTFIELDS, size ? body : "");
}

// All functions are given `context`.
static inline void chard_curl_on_answer(CURL *transfer, void *context, curl_write_callback head,
                                        curl_write_callback body) {
  curl_easy_setopt(transfer, CURLOPT_PRIVATE, context);
  curl_easy_setopt(transfer, CURLOPT_HEADERDATA, context);
  curl_easy_setopt(transfer, CURLOPT_HEADERFUNCTION, head);
  curl_easy_setopt(transfer, CURLOPT_WRITEDATA, context);
  curl_easy_setopt(transfer, CURLOPT_WRITEFUNCTION, body);
}
static inline void chard_curl_on_lookup(CURL *transfer, void *context, curl_resolver_start_callback lookup) {
  curl_easy_setopt(transfer, CURLOPT_RESOLVER_START_DATA, context);
  curl_easy_setopt(transfer, CURLOPT_RESOLVER_START_FUNCTION, lookup);
}
static inline void chard_curl_on_request(CURL *transfer, void *context, curl_prereq_callback request) {
  curl_easy_setopt(transfer, CURLOPT_PREREQDATA, context);
  curl_easy_setopt(transfer, CURLOPT_PREREQFUNCTION, request);
}
// `send` gives the bytes of an upload, `listen` gets what is said on both sides, `tick` is asked now and then whether to go on.
static inline void chard_curl_on_dialogue(CURL *transfer, void *context, curl_read_callback send,
                                          curl_debug_callback listen, curl_xferinfo_callback tick) {
  curl_easy_setopt(transfer, CURLOPT_READDATA, context);
  curl_easy_setopt(transfer, CURLOPT_READFUNCTION, send);
  curl_easy_setopt(transfer, CURLOPT_VERBOSE, 1L);
  curl_easy_setopt(transfer, CURLOPT_DEBUGDATA, context);
  curl_easy_setopt(transfer, CURLOPT_DEBUGFUNCTION, listen);
  curl_easy_setopt(transfer, CURLOPT_NOPROGRESS, 0L);
  curl_easy_setopt(transfer, CURLOPT_XFERINFODATA, context);
  curl_easy_setopt(transfer, CURLOPT_XFERINFOFUNCTION, tick);
}
static inline void chard_curl_on_events(CURLM *transfers, void *context, curl_socket_callback socket,
                                        curl_multi_timer_callback timer) {
  curl_multi_setopt(transfers, CURLMOPT_SOCKETDATA, context);
  curl_multi_setopt(transfers, CURLMOPT_SOCKETFUNCTION, socket);
  curl_multi_setopt(transfers, CURLMOPT_TIMERDATA, context);
  curl_multi_setopt(transfers, CURLMOPT_TIMERFUNCTION, timer);
}
// How many connections may be open before one that is not in use is closed.
static inline void chard_curl_keep(CURLM *transfers, long connections) {
  curl_multi_setopt(transfers, CURLMOPT_MAXCONNECTS, connections);
}

// Whether libcurl knows a file with the system's authorities.
static inline _Bool chard_curl_has_authorities(void) { return curl_version_info(CURLVERSION_NOW)->cainfo != 0; }

static inline void *chard_curl_context(CURL *transfer) {
  char *context = 0;
  curl_easy_getinfo(transfer, CURLINFO_PRIVATE, &context);
  return context;
}
// The errno of the last connection that could not be made or broke; 0: there is none.
static inline int chard_curl_errno(CURL *transfer) {
  long code = 0;
  curl_easy_getinfo(transfer, CURLINFO_OS_ERRNO, &code);
  return (int)code;
}
// What OpenSSL says against the server's certificate; 0: nothing.
static inline long chard_curl_verdict(CURL *transfer) {
  long verdict = 0;
  curl_easy_getinfo(transfer, CURLINFO_SSL_VERIFYRESULT, &verdict);
  return verdict;
}

// epoll is not in Swift's Glibc module. What is waited for and what happened are in libcurl's terms.
static inline int chard_poller(void) { return epoll_create1(EPOLL_CLOEXEC); }
static inline void chard_poller_watch(int poller, curl_socket_t socket, int what) {
  struct epoll_event event = {0};
  if (what & CURL_POLL_IN) event.events |= EPOLLIN;
  if (what & CURL_POLL_OUT) event.events |= EPOLLOUT;
  event.data.fd = socket;
  if (what == CURL_POLL_REMOVE) epoll_ctl(poller, EPOLL_CTL_DEL, socket, &event);
  else if (epoll_ctl(poller, EPOLL_CTL_MOD, socket, &event)) epoll_ctl(poller, EPOLL_CTL_ADD, socket, &event);
}
// One socket on which something happened, and what; -1: there is none now.
static inline curl_socket_t chard_poller_next(int poller, int *what) {
  struct epoll_event event;
  if (epoll_wait(poller, &event, 1, 0) != 1) return CURL_SOCKET_BAD;
  *what = (event.events & EPOLLIN ? CURL_CSELECT_IN : 0) | (event.events & EPOLLOUT ? CURL_CSELECT_OUT : 0);
  // Reading and writing tell what is wrong.
  if (event.events & (EPOLLERR | EPOLLHUP)) *what = CURL_CSELECT_IN | CURL_CSELECT_OUT;
  return event.data.fd;
}
