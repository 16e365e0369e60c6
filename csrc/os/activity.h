/* A status line on stderr for the command. A thread repeats it with the elapsed time, so it stays
** alive during a long call: after one second on a terminal, and every ten seconds elsewhere. */
#ifndef SDM_OS_ACTIVITY_H
#define SDM_OS_ACTIVITY_H

/* Starts or changes the line; NULL ends it. Call it from one thread only. */
void sdm_show_activity(const char *text);

#endif
