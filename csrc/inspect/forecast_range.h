/* The cleanable range (cleaner/cleanable.h) at a later time, from a forecast's segments. */
#ifndef SDM_INSPECT_FORECAST_RANGE_H
#define SDM_INSPECT_FORECAST_RANGE_H

#include "inspect/forecast.h"

bool sdm_forecast_is_dirty(const sdm_forecast *f, size_t i);

/* Whether segment i has a record that compaction keeps for a named group. */
bool sdm_forecast_is_unread(const sdm_forecast *f, size_t i);

/* When segment i itself stops limiting the cleanable range. */
sdm_prediction sdm_forecast_eligible(const sdm_forecast *f, size_t i);

/* The range at time `at`, after a roll that is due, without the segments that expire before
** `gone`. */
sdm_cleanable sdm_forecast_range(const sdm_forecast *f, int64_t at, int64_t gone);

#endif
