//! The sizes of folders, and the search in all subfolders.

use super::*;

#[test]
fn a_user_sees_the_sizes_of_folders_and_finds_objects_in_all_of_them() {
    let Some(browser) = Browser::start() else {
        return;
    };
    let address = format!("127.0.0.1:{}", free_port());
    let mut site = Site::new(1);
    site.arguments = vec!["--console".to_owned(), address.clone()];
    let server = site.start();
    fill(&server.client);
    must_put(&server.client, "photos/2025/summer/Beach.JPG", &[0; 3_062]);
    browser.resize(1_120, 700);
    sign_in(
        &browser,
        &format!("http://{address}/"),
        ACCESS_KEY,
        SECRET_KEY,
    );
    browser.find("//table[@aria-label='Buckets']//tr[td='photos'][td='Custom access']");
    browser.click("//main//a[normalize-space()='photos']");
    browser.find("//*[@role='option'][contains(., '2025/')][*[@class='size']='3 KiB'][*[@class='count']='2 objects']");
    browser.find("//span[contains(@class, 'badge')][.='Custom access']");
    keep_picture(&browser, "sizes.png");
    open_object(&browser, "notes.txt", "Overview");
    browser.find("//*[@role='option'][@aria-current][contains(., 'notes.txt')]");

    browser.click("//button[@title='Find in all subfolders']");
    let typed = "const box = document.querySelector('.search input')
        box.value = '*.jpg'
        box.dispatchEvent(new Event('input'))";
    browser.run(typed, &json!([]));
    browser.find("//*[@role='status'][contains(., '3 objects, 3 KiB')]");
    browser.find("//main[not(.//aside)][not(.//*[@role='option'][@aria-current])]");
    browser.click("//button[@title='Sort by size']");
    browser.click("//button[@title='Sorted by size'][not(@aria-disabled)]");
    browser.find("//*[@id='row-0'][contains(., '2025/summer/Beach.JPG')]");
    check_accessible(&browser);
    keep_picture(&browser, "search.png");
    open_object(&browser, "2025/summer/Beach.JPG", "Overview");
}
