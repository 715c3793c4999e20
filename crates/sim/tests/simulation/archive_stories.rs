//! Scripted stories of an archived instance. Each guards against a fault that the random scenarios once found.

use cetcd_sim::archives::script::{
    self,
    Step::{
        self, AcceptLoss, BootImage, BootImageWithNewestStore, CopyStore, CutAndCrash, DamageBases, ExpectLatest,
        ExpectLosses, ExpectStored, LimitSize, LoseBases, LoseCluster, NoticeRollback, ReplaceHost, RestoreLatest,
        RestoreSnapshot, ResumeOtherHost, RevertVolumes, Round, Rounds, RunController, RunKeeper, SetArchive,
        SkewClock, StopOtherHost, TakeImage, TakeSnapshot, Upload, Write, WriteOnOtherHost,
    },
};

#[track_caller]
fn play(steps: &[Step]) {
    if let Err(violation) = script::play(steps) {
        panic!("{violation}");
    }
}

#[test]
fn size_limit_keeps_the_newest_data_after_a_rollback() {
    play(&[
        Write(2),
        Round,
        TakeImage,
        Write(4),
        Round,
        RevertVolumes(1),
        RunController,
        RunKeeper,
        RestoreLatest,
        ExpectStored("1: 1-7, 2: 3 (current)"),
        // Timeline 1 has the only copy of the newest data until the restored cluster has a base.
        LimitSize(1),
        RunKeeper,
        ExpectStored("3: 8 (current)"),
    ]);
}

#[test]
fn size_limit_keeps_the_newest_data_while_the_current_base_is_damaged() {
    play(&[
        Write(2),
        Round,
        TakeImage,
        Write(4),
        Round,
        RevertVolumes(1),
        RunController,
        RunKeeper,
        RestoreLatest,
        RunKeeper,
        DamageBases(3),
        ExpectStored("1: 1-7, 2: 3, 3: none (current)"),
        // The archive would fit without timeline 1, and the base of timeline 2 is intact.
        LimitSize(5),
        RunKeeper,
        ExpectStored("1: 1-7, 2: 3, 3: 8 (current)"),
    ]);
}

#[test]
fn dropped_timeline_is_deleted_after_a_crash() {
    play(&[
        Write(2),
        Round,
        LoseCluster,
        RestoreLatest,
        Round,
        CutAndCrash(2),
        LoseCluster,
        ExpectStored("1: 1-3, 2: 4 (current)"),
        RunKeeper,
        ExpectStored("2: 4 (current)"),
    ]);
}

#[test]
fn dropped_timeline_stays_while_its_successor_is_damaged() {
    play(&[
        Write(2),
        Round,
        LoseCluster,
        RestoreLatest,
        Round,
        CutAndCrash(2),
        LoseCluster,
        DamageBases(2),
        RunKeeper,
        ExpectStored("1: 1-3, 2: none (current)"),
    ]);
}

#[test]
fn dropped_timeline_stays_while_its_successor_has_no_base() {
    play(&[
        Write(2),
        Round,
        LoseCluster,
        RestoreLatest,
        Round,
        CutAndCrash(2),
        LoseCluster,
        LoseBases(2),
        RunKeeper,
        ExpectStored("1: 1-3"),
    ]);
}

#[test]
fn rollback_to_the_end_of_the_archive_hides_no_snapshot() {
    play(&[
        Write(2),
        Round,
        TakeImage,
        Write(2),
        TakeSnapshot,
        RevertVolumes(1),
        RunController,
        ExpectLosses(1),
        // The archiver continues its timeline, and passes the snapshot that has the lost writes.
        Write(4),
        Upload,
        ExpectStored("1: 1-7 (current)"),
        RunKeeper,
        ExpectLatest("snapshot at 5, refused: conflict with timeline 1 at 7"),
    ]);
}

#[test]
fn rollback_to_the_start_of_a_timeline_ends_it() {
    play(&[
        TakeSnapshot,
        Write(5),
        Round,
        RestoreSnapshot(1),
        RunKeeper,
        // In the image, the archiver's last report is still about timeline 1, which has higher revisions.
        TakeImage,
        Write(2),
        Round,
        ExpectStored("1: 1-6, 2: 2-4 (current)"),
        RevertVolumes(1),
        ExpectStored("1: 1-6, 2: 2-4"),
        Write(1),
        Round,
        ExpectStored("1: 1-6, 2: 2-4, 3: 3 (current)"),
        ExpectLatest("timeline 2 at 4"),
    ]);
}

#[test]
fn unrestorable_writes_from_before_a_rollback_block_latest() {
    play(&[
        Write(2),
        Round,
        TakeImage,
        Write(4),
        Round,
        RevertVolumes(1),
        RunController,
        RunKeeper,
        LoseBases(1),
        Write(1),
        Round,
        ExpectStored("1: none, 2: 3-4 (current)"),
        ExpectLatest("timeline 2 at 4, refused: gap to 7"),
    ]);
}

#[test]
fn unrestorable_writes_from_after_a_rollback_block_latest() {
    play(&[
        Write(2),
        Round,
        TakeImage,
        Write(4),
        Round,
        RevertVolumes(1),
        RunController,
        RunKeeper,
        Write(1),
        Round,
        LoseBases(2),
        LoseCluster,
        ExpectStored("1: 1-7, 2: none (current)"),
        ExpectLatest("timeline 1 at 7, refused: gap to 4"),
    ]);
}

#[test]
fn segments_without_a_base_block_latest_after_a_rollback() {
    play(&[
        Write(2),
        Round,
        TakeImage,
        Write(5),
        TakeSnapshot,
        // Timeline 3 gets an earlier time and a lower revision than the snapshot.
        SkewClock(-24),
        BootImage(1),
        NoticeRollback,
        Write(1),
        Round,
        LoseBases(3),
        // The image's store has never seen a base of timeline 3.
        BootImage(1),
        NoticeRollback,
        ExpectStored("1: 1-3, 2: 3, 3: none, 4: 3, 5: 3 (current)"),
        ExpectLatest("snapshot at 8, refused: gap to 4"),
    ]);
}

#[test]
fn image_of_an_abandoned_history_blocks_latest() {
    play(&[
        Write(2),
        Round,
        TakeImage,
        Write(5),
        Round,
        TakeImage,
        BootImage(1),
        NoticeRollback,
        AcceptLoss,
        RunKeeper,
        // Only the snapshot has writes of the accepted history. The controller sees that history reach revision 10.
        Write(2),
        TakeSnapshot,
        Write(5),
        RunController,
        // Timeline 5 gets the accepted branch, but has the abandoned data.
        BootImageWithNewestStore(2),
        NoticeRollback,
        ExpectLosses(2),
        ExpectLatest("timeline 5 at 8, refused: conflict with snapshot at 5"),
    ]);
}

#[test]
fn rejected_timeline_with_later_writes_blocks_latest() {
    play(&[
        Write(2),
        Round,
        TakeImage,
        Write(2),
        TakeSnapshot,
        RevertVolumes(1),
        RunController,
        AcceptLoss,
        // The archiver still has the timeline from before the rollback.
        Write(4),
        Upload,
        LoseCluster,
        ExpectStored("1: 1-7 (current)"),
        ExpectLatest("snapshot at 3, refused: conflict with timeline 1 at 7"),
    ]);
}

#[test]
fn further_copy_of_an_accepted_branch_blocks_latest() {
    play(&[
        Write(2),
        Round,
        TakeImage,
        Write(4),
        Round,
        RevertVolumes(1),
        RunController,
        RunKeeper,
        AcceptLoss,
        // The archiver still has the timeline from before the acceptance.
        Write(2),
        Upload,
        LoseCluster,
        ExpectStored("1: 1-7, 2: 3-5 (current)"),
        ExpectLatest("snapshot at 3, refused: conflict with timeline 2 at 5"),
    ]);
}

#[test]
fn writes_from_before_the_first_timeline_are_no_conflict() {
    play(&[
        Write(2),
        Round,
        CopyStore,
        ReplaceHost,
        ResumeOtherHost,
        RestoreLatest,
        // The old host uploads these writes just before the new one starts its first timeline.
        WriteOnOtherHost(2),
        Round,
        StopOtherHost,
        LoseCluster,
        ExpectStored("1: 1-5, 2: 4 (current)"),
        ExpectLatest("timeline 2 at 4"),
    ]);
}

#[test]
fn revert_does_not_settle_a_conflict_between_two_writers() {
    play(&[
        Write(2),
        Round,
        CopyStore,
        ReplaceHost,
        ResumeOtherHost,
        RestoreLatest,
        Round,
        TakeImage,
        WriteOnOtherHost(4),
        Round,
        StopOtherHost,
        BootImage(1),
        NoticeRollback,
        Write(1),
        Round,
        LoseCluster,
        ExpectLatest("timeline 3 at 5, refused: conflict with timeline 1 at 7"),
    ]);
}

#[test]
fn lost_base_settles_no_conflict_between_two_writers() {
    play(&[
        Write(2),
        Round,
        CopyStore,
        ReplaceHost,
        ResumeOtherHost,
        RestoreLatest,
        Round,
        WriteOnOtherHost(4),
        Rounds(2),
        StopOtherHost,
        TakeImage,
        LoseBases(2),
        BootImage(1),
        NoticeRollback,
        Write(1),
        Round,
        LoseCluster,
        ExpectLatest("timeline 3 at 5, refused: conflict with timeline 1 at 7"),
    ]);
}

#[test]
fn revert_to_before_the_first_timeline_settles_no_conflict() {
    play(&[
        Write(2),
        Round,
        CopyStore,
        ReplaceHost,
        ResumeOtherHost,
        RestoreLatest,
        // The image's record does not know that the restored cluster gets a timeline.
        TakeImage,
        Round,
        WriteOnOtherHost(4),
        Round,
        StopOtherHost,
        BootImage(1),
        NoticeRollback,
        Write(1),
        Round,
        LoseCluster,
        ExpectLatest("timeline 3 at 5, refused: conflict with timeline 1 at 7"),
    ]);
}

#[test]
fn revert_to_the_branch_of_the_rival_settles_no_conflict() {
    play(&[
        Write(2),
        Round,
        TakeImage,
        Write(2),
        Round,
        BootImage(1),
        NoticeRollback,
        ResumeOtherHost,
        AcceptLoss,
        RunKeeper,
        WriteOnOtherHost(4),
        Round,
        StopOtherHost,
        BootImage(1),
        NoticeRollback,
        LoseCluster,
        ExpectLatest("timeline 4 at 3, refused: conflict with timeline 1 at 9, conflict with timeline 6 at 3"),
    ]);
}

#[test]
fn original_that_extends_a_lost_history_is_no_second_loss() {
    play(&[
        Write(2),
        Round,
        TakeImage,
        Write(2),
        Round,
        BootImage(1),
        NoticeRollback,
        ResumeOtherHost,
        Round,
        TakeImage,
        WriteOnOtherHost(3),
        Round,
        StopOtherHost,
        // The cluster never had the original's later writes, so this rollback loses nothing.
        BootImage(2),
        NoticeRollback,
        ExpectLosses(1),
        ExpectLatest("timeline 1 at 8"),
    ]);
}

#[test]
fn original_expires_a_timeline_that_its_image_still_names() {
    play(&[
        Write(2),
        Round,
        // With the archive turned off, the booted image starts no timeline of its own.
        SetArchive(false),
        TakeImage,
        Round,
        SetArchive(true),
        Rounds(11),
        BootImage(1),
        NoticeRollback,
        ResumeOtherHost,
        ExpectStored("1: 1-3 (current), 2: 3"),
        Upload,
        ExpectStored("2: 3"),
    ]);
}
