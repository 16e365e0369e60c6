/* Makes an undefined word in a policy script an error. To Lua, `return keep` returns nil, which
** would leave the decision to the topic's configs and delete what the script meant to retain.
*/
#ifndef SDM_LUA_POLICY_WORDS_H
#define SDM_LUA_POLICY_WORDS_H

#include "lua_common/sdml.h"

/* Call it in the sandbox before the script with this text runs. */
void sdml_policy_guard_words(lua_State *L, const char *text, size_t size);

/* Call it after each callback. Raises if an undefined name may be why there is no verdict. */
void sdml_policy_check_words(lua_State *L, bool has_verdict);

#endif
