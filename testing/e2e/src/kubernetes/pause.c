// Pause container: keeps a pod's namespaces alive and reaps orphaned processes.
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

static void terminate(int) { _exit(0); }
static void reap(int) { while (waitpid(-1, nullptr, WNOHANG) > 0) {} }

int main() {
    signal(SIGTERM, terminate);
    signal(SIGINT, terminate);
    signal(SIGCHLD, reap);
    for (;;) pause();
}
