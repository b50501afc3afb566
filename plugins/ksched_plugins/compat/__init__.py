"""Support for policies that were written when queue ordering, backfilling and quotas worked pod by pod."""
