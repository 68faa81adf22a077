//! Checks that programs written for released clients still compile. The CLI's tests also run them against a server.

#![cfg(feature = "client")]
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

#[path = "../released/143b66b.rs"]
mod program_of_143b66b;
#[path = "../released/53bdfd7.rs"]
mod program_of_53bdfd7;
#[path = "../released/9e2d066.rs"]
mod program_of_9e2d066;
#[path = "../released/a0a28ef.rs"]
mod program_of_a0a28ef;
#[path = "../released/a63a323.rs"]
mod program_of_a63a323;
#[path = "../released/a866e8d.rs"]
mod program_of_a866e8d;
#[path = "../released/d2473c4.rs"]
mod program_of_d2473c4;

#[tokio::test]
async fn a63a323_program_reports_unreachable_server() {
    program_of_a63a323::expect_nobody().await;
}

#[tokio::test]
async fn release_53bdfd7_program_reports_unreachable_server() {
    program_of_53bdfd7::expect_unreachable().await;
}

#[tokio::test]
async fn release_9e2d066_program_reports_unreachable_server() {
    program_of_9e2d066::expect_unreachable().await;
}

#[tokio::test]
async fn release_143b66b_program_reports_unreachable_server() {
    program_of_143b66b::expect_unreachable().await;
}

#[tokio::test]
async fn release_a866e8d_program_reports_unreachable_server() {
    program_of_a866e8d::expect_unreachable().await;
}

#[tokio::test]
async fn release_a0a28ef_program_reports_unreachable_server() {
    program_of_a0a28ef::expect_unreachable().await;
}

#[tokio::test]
async fn release_d2473c4_program_reports_unreachable_server() {
    program_of_d2473c4::expect_unreachable().await;
}
