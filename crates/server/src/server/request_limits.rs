//! Sizes the memory budget for requests, and reports how it and the audit log limit clients.

use std::sync::Arc;

use hyperion_vault_app::limits::memory::{LIMIT_BYTES_DEFAULT, MemoryBudget, MemoryStats};
use hyperion_vault_audit::AuditLog;
use hyperion_vault_telemetry::metrics::{MetricValue, ObservedMetric};

use crate::adapters::cgroup;

pub(super) fn memory_budget(configured_bytes: Option<u64>) -> Arc<MemoryBudget> {
    let detected = || cgroup::memory_limit(|path| std::fs::read_to_string(path).ok());
    Arc::new(MemoryBudget::new(configured_bytes.or_else(detected).unwrap_or(LIMIT_BYTES_DEFAULT)))
}

pub(super) fn metrics(budget: &Arc<MemoryBudget>, audit_log: &Arc<AuditLog>) -> [ObservedMetric; 5] {
    let memory = |name, help, read: fn(MemoryStats) -> MetricValue| {
        let budget = Arc::clone(budget);
        ObservedMetric { name, help, read: Box::new(move || Some(read(budget.stats()))) }
    };
    let audit_log = Arc::clone(audit_log);
    [
        memory("request_memory_budget_bytes", "Memory for bodies and responses", |stats| {
            gauge(stats.budget_bytes)
        }),
        memory("request_memory_bytes", "Memory reserved by requests", |stats| gauge(stats.reserved_bytes)),
        memory("request_memory_waiting", "Requests waiting for memory", |stats| gauge(stats.waiting)),
        memory("request_memory_refusals", "Requests refused for lack of memory", |stats| {
            MetricValue::Counter(stats.refusals)
        }),
        ObservedMetric {
            name: "audit_counted_refusals",
            help: "Refusals that the audit log counted instead of recording individually",
            read: Box::new(move || Some(MetricValue::Counter(audit_log.stats().counted_refusals))),
        },
    ]
}

fn gauge(value: usize) -> MetricValue {
    MetricValue::Gauge(i64::try_from(value).unwrap_or(i64::MAX))
}
