//! The lifetime of a sign-in code.

use cetcd_api::actions::{
    AddUser, AddUserRequest, CreateSignInCode, CreateSignInCodeRequest, RedeemSignInCode, RedeemSignInCodeRequest,
};

use super::*;

#[tokio::test]
async fn code_works_once_and_for_one_minute() {
    let bench = Bench::new().await;
    let request = AddUserRequest { name: "alice".to_owned(), use_api: Some(1), ..Default::default() };
    let user = bench.ask::<AddUser>(request).await.unwrap();
    let creator = Context { secret_id: user.secret_id.unwrap().into(), now: at(1000), ..context() };
    let created = bench.ask_as::<CreateSignInCode>(&creator, CreateSignInCodeRequest {}).await.unwrap();
    for (second, works) in [(1060, false), (0, false), (1059, true), (1059, false)] {
        let request = RedeemSignInCodeRequest { sign_in_code: created.sign_in_code.clone() };
        let redeemed = bench.ask_as::<RedeemSignInCode>(&Context { now: at(second), ..context() }, request).await;
        assert_eq!(redeemed.is_ok(), works, "at {second}");
    }
}
