//! Offers twice the capacity in real payments, and compares what was served with that capacity.

use super::population::CLEARING_ACCOUNT;
use super::unary::UnaryLoad;
use super::{Population, STREAMS, catch_up};
use crate::stream::LoadResult;
use crate::traffic::{AccountDistribution, IdOrder};
use crate::workloads::Bench;
use anyhow::{Context, Result, ensure};
use cli_client::admin_client::AdminClient;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Fails unless the ledger holds exactly the acknowledged payments.
pub async fn run(bench: &mut Bench<'_>, population: &Arc<Population>) -> Result<LoadResult> {
    let (args, admin) = (bench.args, bench.server.endpoint().admin_client()?);
    let traffic = args.traffic(STREAMS as u64, AccountDistribution::Uniform, IdOrder::Random);
    let batch_size = args.request_transfers.unwrap_or(100) as usize;
    let mut load = UnaryLoad::connect(
        bench.server.endpoint(),
        traffic.with_population(population.clone()),
        batch_size,
    )
    .await?;
    let (duration, turnover_before) = (Duration::from_secs(args.seconds), turnover(&admin)?);

    let capacity_before = load.saturate(duration / 4).await?;
    ensure!(
        capacity_before > 0.0,
        "no request was served: {:?}",
        load.result.refusals
    );
    catch_up(bench, &admin).await?;
    let started = Instant::now();
    let answered = load.offer(2.0 * capacity_before, duration).await?;
    catch_up(bench, &admin).await?;
    let served = answered as f64 / started.elapsed().as_secs_f64();
    // The capacity changes as the ledger grows, so it is measured on both sides.
    let capacity_after = load.saturate(duration / 4).await?;

    let booked = turnover(&admin)? - turnover_before;
    ensure!(
        booked == load.booked_amount,
        "payments of {} were acknowledged, but the ledger has {booked}; other results: {:?}",
        load.booked_amount,
        load.result.refusals
    );
    bench.add_result("capacity_before", capacity_before);
    bench.add_result("capacity_after", capacity_after);
    bench.add_result("served_under_overload", served);
    bench.add_result(
        "served_percent",
        served_percent(served, capacity_before, capacity_after)?,
    );
    bench.add_result("requests_told_to_retry", load.refused_requests);
    Ok(load.result)
}

/// Fails if the capacity has collapsed, because the mean would then make the result look better.
fn served_percent(served: f64, capacity_before: f64, capacity_after: f64) -> Result<f64> {
    ensure!(
        capacity_after >= capacity_before / 2.0,
        "the server did not recover from the overload: its capacity fell from {capacity_before:.0} to \
         {capacity_after:.0} payments a second; see `shanraq status`"
    );
    Ok(100.0 * served / capacity_before.midpoint(capacity_after))
}

/// Every payment debits or credits the clearing account.
fn turnover(admin: &AdminClient) -> Result<u128> {
    let account = admin.get(&format!("/v1/accounts/{CLEARING_ACCOUNT}"))?;
    let total = |side: &str| -> Result<u128> {
        Ok(account[side]
            .as_str()
            .context("the account has no totals")?
            .parse()?)
    };
    Ok(total("debits_posted")? + total("credits_posted")?)
}

#[cfg(test)]
mod tests {
    use super::served_percent;

    #[test]
    fn a_collapsed_capacity_is_a_failure_instead_of_a_better_result() {
        assert_eq!(
            served_percent(6_300.0, 8_000.0, 6_000.0).unwrap().to_string(),
            "90"
        );
        for capacity_after in [0.0, 3_999.0] {
            assert!(served_percent(7_600.0, 8_000.0, capacity_after).is_err());
        }
    }
}
