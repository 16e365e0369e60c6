/* The configs that decide how long records live, and which of two values keeps more. */
#ifndef SDM_CONFIG_LIFETIME_H
#define SDM_CONFIG_LIFETIME_H

#include "config/config.h"

/* Below, `i` is a row of the configs, and a set that lacks it has the built-in value. */

bool sdm_config_limits_lifetime(size_t i);

/* Whether the value in `a` keeps every record that the value in `b` keeps. */
bool sdm_config_outlasts(const sdm_config_set *a, const sdm_config_set *b, size_t i);

/* Changes the value in `set` as little as possible so that it also keeps what `other` keeps.
** Scripts cannot be compared or combined, so the script stays. */
void sdm_config_extend(sdm_config_set *set, const sdm_config_set *other, size_t i);

#endif
