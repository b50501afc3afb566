"""Each statistic against a plain recomputation from its definition, on the same random draws."""

import itertools
import math

import numpy as np
import pytest
from scipy import optimize, stats

from ksched.common.randomness import resampling_generator
from ksched.report import statistics as s
from ksched.report.statistics import intervals, paired, signed_ranks
from ksched.report.statistics.power import upper_sd
from ksched.report.statistics.samples import differences, standard_error


def exactly(value):
    return pytest.approx(value, rel=1e-9, abs=1e-12, nan_ok=True)


def skewed(n, seed=0):
    return np.random.default_rng(seed).lognormal(0, 1, n)


@pytest.mark.parametrize("confidence", [0.6, 0.95])
@pytest.mark.parametrize(
    "values",
    [[1, 4], [1, 2, 3], [1, 2, 3.01], [1, 2, 9], [0] * 9 + [1], -skewed(7), skewed(40)],
    ids=lambda values: str(len(values)),
)
def test_the_skew_adjusted_interval_inverts_halls_transformation(values, confidence):
    n, quantile = len(values), stats.t.ppf((1 + confidence) / 2, len(values) - 1)
    skew = stats.skew(values, bias=False) / math.sqrt(n) if n > 2 else 0

    def solve(target):
        return optimize.brentq(lambda t: t + skew * t**2 / 3 + skew**2 * t**3 / 27 + skew / 6 - target, -1e3, 1e3)

    below, above = np.clip([solve(quantile), -solve(-quantile)], quantile, 2 * quantile) * stats.sem(values)
    low, high, method = s.mean_interval(values, confidence=confidence, method="skew-adjusted")
    assert (low, high) == exactly((np.mean(values) - below, np.mean(values) + above)) and method == "skew-adjusted t"


@pytest.mark.parametrize(("n", "method"), [(2, "t"), (29, "t"), (30, "BCa bootstrap"), (31, "BCa bootstrap")])
def test_the_automatic_interval_is_bootstrapped_from_thirty_values(n, method):
    assert s.mean_interval(skewed(n), resamples=99)[2] == method


@pytest.mark.parametrize(("resamples", "tail"), [(39, 1), (78, 1), (79, 2), (80, 2), (None, 125)])
def test_the_studentised_bounds_are_order_statistics(resamples, tail):
    values = skewed(9)
    drawn = values[resampling_generator("").integers(0, 9, (resamples or 4999, 9))]
    t = np.sort((drawn.mean(axis=1) - values.mean()) / stats.sem(drawn, axis=1))
    found = s.studentised_interval(values, **({"resamples": resamples} if resamples else {}))
    assert found == exactly(tuple(values.mean() - t[[-tail, tail - 1]] * stats.sem(values)))


def test_a_tail_needs_one_resample():
    with pytest.raises(ValueError, match=r"38 resamples have no 0\.025 quantile"):
        s.studentised_interval(skewed(9), resamples=38)


@pytest.mark.parametrize(
    "interval", [s.t_interval, s.studentised_interval, s.bca_interval, intervals.skew_adjusted_interval]
)
def test_an_interval_needs_two_values(interval):
    low, high = interval([1, 3])
    assert low <= 1 and high >= 3
    with pytest.raises(ValueError, match="at least 2 values"):
        interval([1])


def test_a_resample_of_equal_values_has_an_infinite_t():
    rows = np.array([[0.1, 0.1, 0.1], [2, 2, 2], [1, 1, 4], [4, 1, 1], [1, 4, 4]])
    assert intervals._t_statistics(rows, 1.0).tolist() == exactly([-math.inf, math.inf, 1, 1, 2])


@pytest.mark.parametrize("name", ["a", "tt", "Auto", "z"])
def test_an_unknown_interval_is_refused(name):
    with pytest.raises(ValueError, match="no interval"):
        s.mean_interval([1, 2], method=name)


@pytest.mark.parametrize(("batch", "signings"), [(500_000, None), (100, 50), (1, 3)])
def test_random_signs_count_the_sums_that_are_as_extreme(monkeypatch, batch, signings):
    monkeypatch.setattr(paired, "_BATCH", batch)
    d = np.array([1.0, -2, 3, 4, -5, 6, 7, -8, 9, -10, 11, 12, -13, 1, 2, -1])
    rng, count, rows = resampling_generator("k\0signs"), signings or 9999, max(1, batch // 16)
    signs = np.vstack([rng.integers(0, 2, (min(rows, count - i), 16), dtype=np.int8) for i in range(0, count, rows)])
    extreme = (abs((2 * signs - 1) @ abs(d)) >= abs(d.sum())).sum()
    found = s.permutation_p(d, key="k", **({"signings": signings} if signings else {}))
    assert found == exactly((extreme + 1) / (count + 1))


def test_thirteen_differences_are_the_most_that_are_enumerated():
    assert s.permutation_p(np.ones(13)) == s.wilcoxon_p(np.ones(13)) == 2 / 2**13
    assert s.permutation_p(np.ones(14), signings=9) == 0.1
    assert s.wilcoxon_p(np.ones(14)) == stats.wilcoxon(np.ones(14)).pvalue


@pytest.mark.parametrize("scale", [1e-15, 1, 1e15])
def test_sums_that_differ_only_by_rounding_are_equally_extreme(scale):
    whole = np.array([1, 2, -3, 7, 4, -6, 1])
    sums = np.array(list(itertools.product((-1, 1), repeat=7))) @ whole
    assert s.permutation_p(whole * 0.1 * scale) == (abs(sums) >= abs(whole.sum())).mean()


@pytest.mark.parametrize("scale", [1e-9, 1, 1e9])
@pytest.mark.parametrize("shift", [0, 0.25, -0.25])
def test_only_differences_within_rounding_error_are_made_equal(scale, shift):
    y = np.full(5, scale)
    x = y + scale * (shift + np.array([-1e-10, 1e-14, 2e-14, 3e-14, 1e-10]))
    found = differences(x, y)
    assert found[1] == found[2] == found[3] == (x[2] - y[2] if shift else 0)
    assert found[[0, 4]].tolist() == (x - y)[[0, 4]].tolist()


def test_the_smallest_samples_with_a_spread():
    assert s.t_test_p([0.25, 1.25]) == exactly(stats.ttest_1samp([0.25, 1.25], 0).pvalue)
    assert np.isnan([s.t_test_p([1]), s.t_test_p([2, 2]), s.hedges_g([1, 2]), s.hedges_g([2, 2, 2])]).all()
    assert s.hedges_g([1, 2, 3]) == exactly(2 / math.sqrt(math.pi))
    assert standard_error(np.array([1.0, 3])) == exactly(1) and math.isnan(standard_error(np.ones(1)))
    assert s.cliffs_delta([2], [1]) == 1


@pytest.mark.parametrize("wrong", [5, [[1, 2], [3, 4]]])
def test_samples_are_flat(wrong):
    with pytest.raises(ValueError, match="flat list"):
        s.t_test_p(wrong)
    with pytest.raises(ValueError, match="equally long"):
        s.paired_difference(wrong, wrong)


@pytest.mark.parametrize(("x", "y"), [([1, 2], [1, 2, 3]), ([1, 2, 3], [1, 2])])
def test_pairs_are_equally_long(x, y):
    with pytest.raises(ValueError, match="equally long"):
        s.paired_difference(x, y)


@pytest.mark.parametrize(
    ("x", "y", "note"),
    [
        ([2, 2], [1, 1], s.NO_REPLICATION),
        ([2, 2], [1, 2], ""),
        ([1, 2], [2, 2], ""),
        ([1, 2], [1, 2], s.TIED),
        ([1, 2], [2, 3], s.CONSTANT),
        ([2, 3], [1, 2], s.CONSTANT),
    ],
)
def test_a_comparison_says_which_spread_it_lacks(x, y, note):
    assert s.paired_difference(x, y).note == note
    assert s.power_note(x, y).note == (note if note in ("", s.NO_REPLICATION) else "no spread between pairs")


@pytest.mark.parametrize("scale", [0.01, -1, 30])
@pytest.mark.parametrize(
    ("x", "y"),
    [([9, 9.5], [10, 10.2]), ([11, 12, 13], [10, 11, 12]), ([8, 9, 8.5], [10] * 3), (skewed(9), 5 + skewed(9, 1))],
)
def test_at_each_of_fiellers_bounds_the_t_test_is_just_significant(x, y, scale):
    x, y = scale * np.array(x), scale * np.array(y)
    estimate, low, high = s.relative_difference(x, y, confidence=0.9)
    assert low < estimate < high and estimate == exactly(100 * (x - y).mean() / abs(y.mean()))
    for bound in (low, high):
        assert stats.ttest_1samp(x - y - bound / 100 * abs(y), 0).pvalue == pytest.approx(0.1)


def test_fiellers_interval_of_proportional_values_is_a_point():
    assert s.relative_difference([20, 22, 24], [10, 11, 12]) == pytest.approx((100, 100, 100), abs=1e-4)


@pytest.mark.parametrize(
    ("x", "y", "estimate"),
    [([], [], math.nan), ([1, 2], [-1, 1], math.nan), ([3], [2], 50), ([3, 3], [2, 2], 50), ([2, 4], [1, 3], 50)],
)
def test_a_ratio_without_bounds(x, y, estimate):
    assert s.relative_difference(x, y) == exactly((estimate, math.nan, math.nan))


def plain_power(difference, sd, n, alpha=0.05):
    critical, shift = stats.t.isf(alpha / 2, n - 1), difference / sd * math.sqrt(n)
    return stats.nct.sf(critical, n - 1, shift) + stats.nct.sf(critical, n - 1, -shift)


@pytest.mark.parametrize(("difference", "n", "alpha"), [(0, 2, 0.05), (3, 2, 0.05), (400, 2, 0.001), (0.1, 400, 0.2)])
def test_power_is_accurate_to_nine_digits(difference, n, alpha):
    critical, shift = stats.t.isf(alpha / 2, n - 1), difference * math.sqrt(n)
    # With one degree of freedom and a large shift, the test rejects if |Z'| < (shift + Z) / critical.
    steep = 2 * stats.norm.cdf(shift / math.hypot(1, critical)) - 1
    expected = steep if difference > 100 else plain_power(difference, 1, n, alpha)
    assert s.power(difference / 2, 0.5, n, alpha=alpha) == pytest.approx(expected, abs=1e-9)


@pytest.mark.parametrize(("sd", "n"), [(0, 5), (-0.5, 5), (math.nan, 5), (1, 1)])
def test_power_needs_a_spread_and_two_pairs(sd, n):
    with pytest.raises(ValueError, match="power needs"):
        s.power(1, sd, n)


@pytest.mark.parametrize(("difference", "sd"), [(0, 1), (1, 0), (1, -0.5)])
def test_a_plan_needs_a_difference_and_a_spread(difference, sd):
    with pytest.raises(ValueError, match="needs a difference"):
        s.pairs_needed(difference, sd)


@pytest.mark.parametrize(("target", "alpha"), [(0.8, 0.05), (0.21, 0.2), (0.3, 0.25), (0.6, 0.5)])
@pytest.mark.parametrize("difference", [-0.3, 0.1, 2, 40])
def test_the_pairs_needed_are_the_first_with_the_power(difference, target, alpha):
    first = next(n for n in itertools.count(2) if s.power(difference, 0.5, n, alpha=alpha) >= target)
    assert s.pairs_needed(difference, 0.5, target=target, alpha=alpha) == first


@pytest.mark.parametrize(("normal", "needed"), [(99_998.5, 100_001), (99_999.5, 100_000), (250_000.5, 250_001)])
def test_from_a_hundred_thousand_pairs_the_normal_approximation_is_used(normal, needed):
    assert s.pairs_needed(3 * (stats.norm.ppf(0.975) + stats.norm.ppf(0.8)) / math.sqrt(normal), 3) == needed


@pytest.mark.parametrize("baseline", [[0.5, 1.5], [-10, -20, -33], [-1, 0, 1]])
def test_the_power_note_is_its_parts(baseline):
    n, base = len(baseline), abs(np.mean(baseline))
    d = skewed(n) / 10
    sd, note = d.std(ddof=1), s.power_note(baseline + d, baseline, percent=0.5, target=0.9, alpha=0.1)
    cautious = sd * math.sqrt((n - 1) / stats.chi2.ppf(0.2, n - 1))
    assert (note.n, note.sd, upper_sd(sd, n)) == exactly((n, sd, cautious))
    assert plain_power(note.detectable, sd, n, 0.1) == pytest.approx(0.9, abs=1e-8)
    needed = [s.pairs_needed(base / 200, one, target=0.9, alpha=0.1) if base else None for one in (sd, cautious)]
    assert [note.needed, note.needed_cautious] == needed
    assert note.detectable_percent == exactly(100 * note.detectable / base if base else math.nan)
    assert "90 %" in str(note)


def test_the_power_note_names_a_cautious_figure_only_if_it_differs():
    def sentence(cautious):
        return str(s.PowerNote(5, 1, 0.8, 1, int("1000"), cautious, 2, 3))

    assert sentence(1000).endswith("needs 1,000.") and sentence(1200).endswith("needs 1,000 (cautiously 1,200).")
    for percent in (0, -0.5):
        with pytest.raises(ValueError, match="above zero"):
            s.power_note([1, 2], [1, 3], percent=percent)


@pytest.mark.parametrize("n", [0, 1, 2, 3, 9, 10, 11])
@pytest.mark.parametrize(("width", "confidence"), [(0.4, 0.95), (50, 0.95), (0.7, 0.6)])
def test_the_precision_is_that_of_students_interval(n, width, confidence):
    values = skewed(n)
    sizes = np.arange(2, 500)
    widths = 2 * stats.t.ppf((1 + confidence) / 2, sizes - 1) * (values.std(ddof=1) if n > 1 else 0) / np.sqrt(sizes)
    for least in (2, 10):
        found = s.enough(values, width, confidence=confidence, **({"least": 2} if least == 2 else {}))
        stops = n >= least and widths[n - 2] <= width
        assert (bool(found), found.n, found.note) == (stops, n, "")
        assert found.width == exactly(widths[n - 2] if n > 1 else math.nan)
        assert found.needed == (n if stops else max(least, sizes[(widths <= width).argmax()]))


def test_the_rule_stops_on_reaching_a_limit():
    assert s.enough(range(10), s.enough(range(10), 1).width)
    assert [bool(s.enough(range(n), 0.01, most=4)) for n in (3, 4, 5)] == [False, True, True]
    assert not s.enough([2] * 9, 1)
    for n in (10, 11):
        assert s.enough([2] * n, 1) == s.Precision(True, n, 0, 1, n, s.NO_REPLICATION)
    assert not s.enough([0, 1] * 5, 0.1)


def plain_block_length(x):
    """Follow Politis and White (2004) with the correction of 2009, lag by lag."""
    n, x = len(x), x - x.mean()
    longest = min(n - 1, math.ceil(math.sqrt(n)) + 5)
    r = np.correlate(x, x, "full")[n - 1 :] / n
    quiet = abs(r / r[0]) < 2 * math.sqrt(math.log10(n) / n)
    last = next((lag for lag in range(1, longest - 4) if all(quiet[lag + k] for k in range(1, 6))), longest)
    window = min(2 * last, longest)
    terms = {k: min(1, 2 - 2 * abs(k) / window) * r[abs(k)] for k in range(-window, window + 1)}
    g, d = sum(abs(k) * term for k, term in terms.items()), 4 / 3 * sum(terms.values()) ** 2
    return max(1, min(round((2 * g**2 / d * n) ** (1 / 3)), int(3 * math.sqrt(n)), n // 3))


@pytest.mark.parametrize("n", [9, 10, 14, 30, 64, 101, 400, 900])
def test_the_block_length_follows_politis_and_white(n):
    rng = np.random.default_rng(n)
    for lag, weight in itertools.product(range(1, 9), (-0.8, -0.3, 0, 0.2, 0.4, 0.6, 0.9)):
        x = rng.normal(5, 1, n + lag)
        for series in (x[lag:] + weight * x[:-lag], np.convolve(x, weight ** np.arange(20))[lag : n + lag]):
            assert s.block_length(series) == plain_block_length(series), (lag, weight)


def test_the_block_length_needs_nine_values():
    with pytest.raises(ValueError, match="at least 9"):
        s.block_length(range(8))
    assert s.block_length(np.arange(40) // 20) == plain_block_length(np.arange(40) // 20) > 1


@pytest.mark.parametrize("kind", ["circular", "moving"])
@pytest.mark.parametrize(("n", "length"), [(3, 1), (12, 4), (14, 3), (23, 5)])
def test_blocks_are_drawn_from_every_start(kind, n, length):
    values, rng = skewed(n), resampling_generator("k")
    blocks = [np.roll(values, -start)[:length] for start in range(n if kind == "circular" else n - length + 1)]
    drawn = [np.concatenate([blocks[i] for i in rng.integers(0, len(blocks), -(-n // length))])[:n] for _ in range(30)]
    found = s.block_bootstrap(values, length=length, kind=kind, key="k", confidence=0.7, resamples=30)
    assert found[:3] == exactly((values.mean(), *np.percentile(np.mean(drawn, axis=1), [15, 85])))


def test_the_block_length_of_several_columns_is_the_longest():
    columns = np.column_stack([skewed(60), np.arange(60)])
    assert s.block_bootstrap(columns, resamples=2).method == f"circular blocks of {plain_block_length(columns[:, 1])}"


@pytest.mark.parametrize(("n", "length"), [(11, 4), (11, 0), (11, -1), (2, 1)])
def test_three_blocks_must_fit(n, length):
    with pytest.raises(ValueError, match="no room"):
        s.block_bootstrap(range(n), length=length)


@pytest.mark.parametrize("rows", [[1], [1, math.nan], np.ones((3, 3, 3)), 5])
def test_rows_are_two_or_more_and_finite(rows):
    with pytest.raises(ValueError, match="two or more rows"):
        s.job_bootstrap(rows)


def test_jobs_are_drawn_with_all_their_rows():
    values, jobs, rng = skewed(8), np.array(list("cabcbcdc")), resampling_generator("")
    means = [np.concatenate([values[jobs == "abcd"[i]] for i in rng.integers(0, 4, 4)]).mean() for _ in range(30)]
    assert s.job_bootstrap(values, jobs, resamples=30)[1:3] == exactly(tuple(np.percentile(means, [2.5, 97.5])))
    for wrong in (jobs[:7], [*jobs, "a"]):
        with pytest.raises(ValueError, match="as many job names"):
            s.job_bootstrap(values, wrong)


@pytest.mark.parametrize(("n", "k"), [(3, 2), (2, 5), (7, 4), (40, 3)])
def test_the_statistic_of_iman_and_davenport_is_an_analysis_of_variance_of_ranks(n, k):
    table = np.tile(np.arange(k), (n, 1))
    table[0, :2] = 1, 0
    ranks = stats.rankdata(table, axis=1)
    f = (n - 1) * n * ((ranks.mean(axis=0) - ranks.mean()) ** 2).sum() / ((ranks - ranks.mean(axis=0)) ** 2).sum()
    assert s.friedman(table)[2:] == exactly((f, stats.f.sf(f, k - 1, (k - 1) * (n - 1))))


def test_invalid_rankings_are_refused():
    for names in ("a", "abc"):
        with pytest.raises(ValueError, match="the table has 2 columns"):
            s.compare_ranks([[1, 2]], names, better="lower")
    with pytest.raises(ValueError, match="higher or lower"):
        s.average_ranks([[1, 2]], better="best")
    for table in ([1, 2], [[1], [2]], np.ones((2, 2, 2))):
        with pytest.raises(ValueError, match="two or more policies"):
            s.friedman(table)
    for sizes in ((1, 5), (2, 0)):
        with pytest.raises(ValueError, match="two policies and a workload"):
            s.nemenyi_difference(*sizes)
    assert s.nemenyi_difference(2, 1) == pytest.approx(stats.norm.ppf(0.975))


@pytest.mark.parametrize("seed", range(6))
def test_groups_are_the_maximal_sets_within_the_critical_difference(seed):
    table = np.random.default_rng(seed).normal(np.arange(6) ** 1.5, 1, (8 + 12 * seed, 6))
    found = s.compare_ranks(table, "abcdef", better="lower")
    assert found.critical_difference == s.nemenyi_difference(6, len(table), alpha=0.05)
    close = [
        set(found.policies[a : b + 1])
        for a, b in itertools.combinations(range(6), 2)
        if found.ranks[b] - found.ranks[a] <= found.critical_difference
    ]
    assert list(map(set, found.groups)) == [one for one in close if not any(one < other for other in close)]


@pytest.mark.parametrize("shift", [-9, -0.3, 0, 0.3, 9])
@pytest.mark.parametrize(("n", "scale"), [(17, 1), (20, 0.01), (23, 100)])
def test_counted_walsh_averages_equal_the_listed_ones(monkeypatch, n, scale, shift):
    monkeypatch.setattr(signed_ranks, "_MAX_EXACT", 16)
    changes = scale * np.random.default_rng(n).normal(shift, 1, n)
    averages = sorted(map(np.mean, itertools.combinations_with_replacement(changes, 2)))
    for confidence in (0.5, 0.8, 0.9, 0.95):
        deviation = math.sqrt(sum(rank**2 for rank in range(1, n + 1))) / 2
        outside = math.floor(stats.norm.ppf((1 - confidence) / 2, len(averages) / 2, deviation) - 0.5)
        found = signed_ranks.typical_change(changes, np.zeros(n), relative=False, confidence=confidence)
        expected = (np.median(averages), averages[outside], averages[-1 - outside])
        assert (found.estimate, found.low, found.high) == exactly(expected)
    assert found.p == exactly(stats.wilcoxon(changes, method="approx", correction=True).pvalue)


@pytest.mark.parametrize("n", [8, 20])
@pytest.mark.parametrize("tied", [0, 1, 2, 3, 5, 7])
def test_the_smallest_p_value_is_that_of_a_sample_in_which_all_but_the_ties_agree(n, tied):
    changes = np.append(np.zeros(tied), np.arange(1.0, n - tied + 1))
    best = signed_ranks.typical_change(changes, np.zeros(n))
    mixed = signed_ranks.typical_change(changes * (-1) ** np.arange(n), np.zeros(n))
    assert mixed.smallest_p == best.p == 2 / 2 ** (n - tied) and mixed.tied == tied


def test_the_typical_change_of_nothing_counts_nothing():
    found = signed_ranks.typical_change([], [])
    assert (found.lower, found.tied, found.higher, found.is_relative) == (0, 0, 0, False)
    assert signed_ranks.typical_change([0.5], [0.25]).estimate == exactly(100)
    assert signed_ranks.typical_change([1, 3], [3, 3], offset=1).estimate == exactly(-200 / 3)
    assert [signed_ranks.fewest_replicates(alpha=alpha) for alpha in (0.05, 1 / 16, 0.0626)] == [6, 6, 5]
    assert signed_ranks.fewest_replicates() == 6


@pytest.mark.parametrize(
    "result",
    [
        s.PairedDifference(0),
        s.power_note([], []),
        s.enough([], 1),
        signed_ranks.TypicalChange(),
        s.RankComparison(*[0] * 9),
    ],
    ids=lambda result: type(result).__name__,
)
def test_results_are_immutable(result):
    with pytest.raises(AttributeError):
        result.p = 1


@pytest.mark.parametrize("changes", [[1, 1, 1, 1, 1.25], [-1.25, -1, -1, -1, -1], [-3, 1, 1, 1, 7], [2] * 5])
def test_counted_walsh_averages_hit_ties_exactly(monkeypatch, changes):
    monkeypatch.setattr(signed_ranks, "_MAX_EXACT", 4)
    assert signed_ranks.typical_change(changes, [0] * 5).estimate == changes[2]


def test_a_counted_walsh_average_may_exceed_all_changes_but_one(monkeypatch):
    monkeypatch.setattr(signed_ranks, "_MAX_EXACT", 4)
    found = signed_ranks.typical_change([-91, 1, 2, 3, 4, 5, 6, 100], [0] * 8)
    assert (found.low, found.high) == exactly((-44, 52))
