//! New users, their rights and their own access keys.

use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Site, free_port};
use cairn_tests::tools::must_run;
use cairn_tests::webdriver::Browser;
use serde_json::{Value, json};

use super::{check_accessible, fill, keep_picture, sign_in};

/// Returns the access key and the secret key that a dialog shows.
pub(super) fn shown_keys(browser: &Browser) -> [String; 2] {
    browser.find("//h2[normalize-space()='New access key']");
    let script =
        "return [...document.querySelectorAll('dialog code')].map((one) => one.textContent)";
    let shown = browser.run(script, &json!([]));
    let key = |at: usize| shown.get(at).and_then(Value::as_str).unwrap_or_default();
    [key(0).to_owned(), key(1).to_owned()]
}

/// Carries out an operation of IAM on the account `root`, with the session of the page.
fn run_iam(browser: &Browser, operation: &str, parameters: &Value) {
    let script = "return import('/api.js').then(({json}) => json('POST', `/v1/accounts/root/${arguments[0]}`, arguments[1]))";
    browser.run(script, &json!([operation, parameters]));
}

/// Gives anna a service account, and renames her so that its path names nobody.
fn check_service_account(browser: &Browser) {
    let account = json!({ "UserName": "anna", "ServiceAccountName": "app" });
    run_iam(browser, "CreateServiceAccount", &account);
    let renamed = json!({ "UserName": "anna", "NewUserName": "anne" });
    run_iam(browser, "UpdateUser", &renamed);
    browser.click("//*[@role='tab'][normalize-space()='Users']");
    browser.find("//li[contains(., 'app')][contains(., 'Service account of anne')]");
    browser.press("anne");
    let link = "//aside//section[h3='Service accounts']//button[normalize-space()='app']";
    browser.find(link);
    keep_picture(browser, "user.png");
    browser.click(link);
    browser.find("//aside[@aria-label='app'][contains(., 'Service account of anne')]");
    let script = "return [...document.querySelectorAll('aside :is(button, select)')].map((one) => one.title || one.textContent)";
    assert_eq!(
        browser.run(script, &json!([])),
        json!(["Close", "Deactivate", "Delete the service account"])
    );
    check_accessible(browser);
    keep_picture(browser, "service-account.png");
    browser.press("Delete the service account");
    browser.click("//dialog//button[normalize-space()='Delete']");
    browser.find("//main[contains(., 'anne')][not(contains(., 'Service account'))]");
}

/// Checks that a user without a permission for it creates, deactivates and deletes a service account.
fn check_own_service_account(browser: &Browser) {
    browser.press("Create a service account");
    browser.write("Name", "backup");
    browser.click("//dialog//button[normalize-space()='Create']");
    let [key, _] = shown_keys(browser);
    browser.press("Close");
    let row = format!("//tr[contains(., '{key}')][contains(., 'backup')]");
    browser.click(&format!("{row}//button[.='Deactivate']"));
    browser.click(&format!(
        "{row}[contains(., 'Inactive')]//button[.='Delete']"
    ));
    browser.click("//dialog//button[normalize-space()='Delete']");
    browser.find("//body[not(dialog)][contains(., 'You have no service accounts.')]");
}

/// Checks that the form shows the policy of `user add --bucket`, and keeps a policy of 0.3.0 as it is.
fn check_recognised_policies(browser: &Browser) {
    let script = "return Promise.all([import('/api.js'), import('/rights.js')]).then(async ([{json}, form]) => {
        const stored = await json('POST', '/v1/iam/GetUserPolicy', {UserName: 'gallery', PolicyName: form.NAME})
        const Action = ['s3:GetObject', 's3:GetObjectVersion', 's3:GetBucketLocation', 's3:GetBucketVersioning', 's3:ListBucket', 's3:ListBucketVersions']
        const old = {Version: '2012-10-17', Statement: [{Sid: 'Read', Effect: 'Allow', Action, Resource: ['arn:aws:s3:::a', 'arn:aws:s3:::a/*']}]}
        const saved = form.policyOf(await form.rightsForm(form.rightsOf(old), []).read())
        return [form.rightsOf(JSON.parse(stored.PolicyDocument)).buckets, saved === JSON.stringify(old)]
    })";
    assert_eq!(
        browser.run(script, &json!([])),
        json!([[["photos", "write"]], true])
    );
}

/// Lets anne create users, but not their keys.
fn allow_new_users(browser: &Browser) {
    let actions = ["iam:List*", "iam:CreateUser", "iam:PutUserPolicy"];
    let policy = json!({ "Statement": { "Effect": "Allow", "Action": actions, "Resource": "*" } });
    let put =
        json!({ "UserName": "anne", "PolicyName": "users", "PolicyDocument": policy.to_string() });
    run_iam(browser, "PutUserPolicy", &put);
}

#[test]
fn one_form_creates_a_user_who_reads_a_bucket_and_manages_own_keys() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let mut site = Site::new(1);
    site.arguments = vec!["--console".to_owned(), address.clone()];
    let server = site.start();
    fill(&server.client);
    let console = format!("http://{address}/");
    // A narrow window hides the menu.
    browser.resize(1_120, 700);
    sign_in(&browser, &console, ACCESS_KEY, SECRET_KEY);
    browser.click("//nav//a[normalize-space()='Users']");
    browser.press("Create a user");
    browser.write("Name", "anna");
    let choose = "document.querySelector('dialog .right input').value = 'photos'";
    browser.run(choose, &json!([]));
    check_accessible(&browser);
    browser.click("//dialog//button[normalize-space()='Create']");
    let [access_key, secret] = shown_keys(&browser);
    browser.press("Close");
    browser.find("//aside[@aria-label='anna'][contains(., 'Bucket permissions')]");
    check_service_account(&browser);
    must_run(&mut server.admin(&["user", "add", "gallery", "--bucket", "photos"]));
    check_recognised_policies(&browser);
    allow_new_users(&browser);
    browser.press("Sign out");
    browser.find("//*[@role='status'][contains(., 'You have signed out.')]");

    sign_in(&browser, &console, &access_key, &secret);
    browser.click("//main//a[normalize-space()='photos']");
    browser.find("//*[@role='option'][contains(., 'notes.txt')]");
    browser.find("//main[not(.//button[normalize-space()='Upload files'])]");
    browser.click("//nav//a[normalize-space()='Access keys']");
    browser.find(&format!("//li[contains(., '{access_key}')]"));
    browser.press("Create an access key");
    let [another, _] = shown_keys(&browser);
    browser.press("Close");
    browser.find(&format!(
        "//li[contains(., '{another}')][contains(., 'no use recorded')]"
    ));
    check_own_service_account(&browser);
    check_accessible(&browser);
    keep_picture(&browser, "own-keys.png");

    browser.click("//nav//a[normalize-space()='Users']");
    browser.press("Create a user");
    browser.write("Name", "ben");
    browser.click("//dialog//button[normalize-space()='Create']");
    browser.find("//*[@role='alert'][contains(., 'ben was created, but its access key was not')]");
    keep_picture(&browser, "user-without-key.png");
    browser.press("Cancel");
    browser.find("//aside[@aria-label='ben'][contains(., 'There are no access keys.')]");
    server.stop();
}
