/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Puts the functions that a node runs for each batch of messages side by side. A node sleeps
 * between batches, and wakes with cold caches, so each page of code that it touches costs time.
 *
 * The list affects only speed, and the linker skips a name that no longer exists. It has the
 * functions of fabric/ that a profile of petald shows under this load:
 *
 *   perf record -e cpu-clock build/bench/queue --only petal-ring --case w64:disk --bytes 1024
 *   perf report --comms petald --sort symbol
 *
 * A name that ends in .* stands for the compiler's specialised copies of a function.
 */
SECTIONS
{
	.text.hot : { *(
		.text.accept_published .text.accept_published.* .text.acknowledge .text.add
		.text.admit_disks .text.adopt .text.advance .text.arm_bell .text.begin_life
		.text.bytes_of .text.carry_out .text.chain_submit .text.check_at
		.text.completions_take .text.daemon_awake_due .text.daemon_awake_find
		.text.daemon_awake_ring .text.daemon_check_resume .text.daemon_check_step
		.text.daemon_disks_durable .text.daemon_disks_journal .text.daemon_disks_trim
		.text.daemon_doubts_step .text.daemon_doze_answer .text.daemon_doze_end
		.text.daemon_doze_is_agreed .text.daemon_epochs_attach_journal
		.text.daemon_epochs_may_speak .text.daemon_epochs_reopen .text.daemon_epochs_speaker
		.text.daemon_failback_step .text.daemon_failover_next_ns .text.daemon_failover_step
		.text.daemon_former_has_to_stay .text.daemon_front_step .text.daemon_hang_next_ns
		.text.daemon_hang_step .text.daemon_idle_step .text.daemon_intake_step
		.text.daemon_join_step .text.daemon_journal_step .text.daemon_keep_tell
		.text.daemon_keys_step .text.daemon_memos_all_are_new .text.daemon_memos_tag
		.text.daemon_messages_poll .text.daemon_nodes_step .text.daemon_opens_vouch
		.text.daemon_out_next_ns .text.daemon_out_step .text.daemon_pack_wire_complaint
		.text.daemon_pack_wire_step .text.daemon_packs_next_ns .text.daemon_packs_step
		.text.daemon_pages_limit .text.daemon_pages_step .text.daemon_peers_event
		.text.daemon_peers_next_ns .text.daemon_peers_step .text.daemon_ports_order
		.text.daemon_proxy_step .text.daemon_quota_step .text.daemon_reach_step
		.text.daemon_recover_step .text.daemon_refusals_step .text.daemon_rejoin_step
		.text.daemon_replace_step .text.daemon_reshape_step .text.daemon_restore_cancel
		.text.daemon_rings_journaled .text.daemon_rings_landed .text.daemon_rings_news
		.text.daemon_rings_next_ns .text.daemon_rings_progress .text.daemon_rings_rang
		.text.daemon_rings_step .text.daemon_rings_tell .text.daemon_rings_wrote
		.text.daemon_scribe_is_busy .text.daemon_send_beat .text.daemon_sizing_step
		.text.daemon_slots_by_id .text.daemon_slots_disk .text.daemon_slots_is_current
		.text.daemon_slots_journaled .text.daemon_space_answer .text.daemon_space_load
		.text.daemon_space_look .text.daemon_stock_step .text.daemon_store_step
		.text.daemon_swaps_next_ns .text.daemon_swaps_revision .text.daemon_swaps_step
		.text.daemon_vault_step .text.daemon_view_step .text.daemon_views_heard
		.text.daemon_views_see .text.daemon_views_see_disk .text.daemon_voices_from_disks
		.text.daemon_voices_misses_primary .text.daemon_voices_note
		.text.daemon_witness_step .text.dead_owners .text.due_ns .text.durable_advance
		.text.end_write .text.fill_random .text.finished_take .text.follow .text.follow.*
		.text.give .text.give_txn .text.holds_up .text.is_crowded .text.is_short
		.text.is_wanted .text.journal .text.journal_words .text.judge_txn
		.text.learn_admissions .text.link_collect .text.link_collect.* .text.link_posted
		.text.main .text.may_offer .text.measure .text.most_owed .text.next_piece
		.text.next_piece.* .text.pass_record .text.petal_aside_delayed_behind
		.text.petal_aside_due_ns .text.petal_aside_is_held_back .text.petal_aside_sweep_ns
		.text.petal_backup_journaled .text.petal_backup_landed .text.petal_backup_news
		.text.petal_backup_step .text.petal_dedup_pos .text.petal_failover_note
		.text.petal_failover_trust .text.petal_history_left .text.petal_holds_begin
		.text.petal_holds_end .text.petal_holds_follow .text.petal_holds_peek
		.text.petal_holds_pos .text.petal_holds_put .text.petal_journal_append
		.text.petal_journal_bases_stats .text.petal_journal_bases_step
		.text.petal_journal_batch_submit .text.petal_journal_bytes_from
		.text.petal_journal_entry_add .text.petal_journal_is_stalled
		.text.petal_journal_oldest_advance .text.petal_journal_oldest_sequence
		.text.petal_journal_poll .text.petal_journal_progress .text.petal_journal_shape
		.text.petal_journal_slot_end .text.petal_journal_space_find
		.text.petal_journal_space_release .text.petal_journal_stats
		.text.petal_journal_trail_step .text.petal_journal_trim
		.text.petal_journal_used_bytes .text.petal_log_batch .text.petal_log_bytes
		.text.petal_log_line_read .text.petal_log_line_write .text.petal_log_mark_last
		.text.petal_log_walk .text.petal_primary_acked .text.petal_primary_journaled
		.text.petal_primary_limit .text.petal_primary_news .text.petal_primary_next_ns
		.text.petal_primary_stalled_ns .text.petal_primary_step
		.text.petal_primary_wants_turn .text.petal_primary_wrote .text.petal_quota_of
		.text.petal_registry_status .text.petal_registry_transport_address
		.text.petal_ring_config_geometry .text.petal_ring_config_is_alone
		.text.petal_ring_config_member .text.petal_room_backlog .text.petal_room_fill
		.text.petal_room_tell_backlog .text.petal_runs_done .text.petal_runs_durable
		.text.petal_runs_given .text.petal_runs_next .text.petal_runs_trim
		.text.petal_sessions_note .text.petal_shelves_allow .text.petal_shelves_early
		.text.petal_shelves_has_packs .text.petal_shelves_lacks
		.text.petal_shelves_need_epoch .text.petal_shelves_outside
		.text.petal_shrink_clear_pos .text.petal_size_is_closed .text.petal_times_accepted
		.text.petal_times_accepted_ns .text.petal_times_done .text.petal_times_step
		.text.petal_txn_check .text.petal_wire_arm .text.petal_wire_counters
		.text.petal_wire_poll .text.petal_wire_push .text.petal_wire_put
		.text.petal_wire_ready .text.petal_wire_sleep_ns .text.petal_wire_write
		.text.places_of .text.plan_growth .text.plan_next .text.poll_journal .text.poll_once
		.text.port_acknowledge .text.port_journal .text.port_write
		.text.primary_admit_learners .text.primary_aside_ns .text.primary_awaits_lookup
		.text.primary_begin_dispatch .text.primary_carry .text.primary_carry_dedup
		.text.primary_carry_ids .text.primary_carry_is_under_way .text.primary_carry_note
		.text.primary_carry_ns .text.primary_check_calls .text.primary_check_ids
		.text.primary_check_states .text.primary_cost .text.primary_count_aside
		.text.primary_count_done .text.primary_dispatch .text.primary_drop_known
		.text.primary_enter_calls .text.primary_expire .text.primary_expire_ns
		.text.primary_forget_done .text.primary_forget_part .text.primary_grant
		.text.primary_has_shelves .text.primary_has_states_for .text.primary_held_pos
		.text.primary_hold .text.primary_is_done .text.primary_lapse .text.primary_lapse_ns
		.text.primary_memo .text.primary_memo_ns .text.primary_needs_no_slot
		.text.primary_needs_record .text.primary_note_feeds .text.primary_note_lsn
		.text.primary_note_sessions .text.primary_order .text.primary_order_members
		.text.primary_park .text.primary_park_keyed .text.primary_plan_compaction
		.text.primary_read_calls .text.primary_read_txn .text.primary_release
		.text.primary_reserve .text.primary_send_all .text.primary_settle
		.text.primary_shelves .text.primary_shelves_ns .text.primary_shelves_pos
		.text.primary_since_note .text.primary_states .text.primary_states_bytes
		.text.primary_states_ns .text.primary_sweep_aside .text.primary_tell_backlog
		.text.primary_tell_room .text.primary_tell_states .text.primary_tell_turns
		.text.primary_tenants .text.primary_tenants_ns .text.primary_trim
		.text.primary_trim_dedup .text.primary_trim_ids .text.primary_trim_readers
		.text.primary_trim_states .text.primary_unhold .text.primary_waiting_bytes
		.text.promise_waits .text.put .text.put_away .text.put_copies .text.put_into
		.text.put_line .text.put_slot .text.queue_flush .text.recv_watched
		.text.registry_resume_may_follow .text.registry_truncate_admits .text.replica_rang
		.text.replica_sleep_ns .text.replica_step .text.ring_find .text.send_watched
		.text.shelves_close_merge .text.shelves_count_reserve .text.shelves_ends_refusal
		.text.shelves_give_tails .text.shelves_has_disks .text.shelves_is_busy
		.text.shelves_lacks_memory .text.shelves_lacks_reserve .text.shelves_merge
		.text.shelves_release .text.shelves_repeat .text.shelves_rests .text.shelves_search
		.text.shelves_step_gates .text.shelves_store .text.shelves_take_turns
		.text.shelves_watch_members .text.shelves_watch_takers .text.shelves_withdraw
		.text.stall_end_ns .text.step_slot .text.take_orders .text.tell_owed
		.text.tell_registry .text.tenure_ns .text.tick_cb .text.traffic_to .text.trim
		.text.upstream .text.uring_reap .text.uring_submit .text.wait_ready
		.text.wait_ready.* .text.wanted_bytes .text.watch .text.wire_cm_deadline_ns
		.text.wire_door_nap_ns .text.wire_event .text.wire_gate_deadline_ns
		.text.wire_link_arm .text.wire_link_step .text.wire_link_take_back
		.text.wire_links_reap .text.wire_poll .text.write_line .text.write_post
		.text.write_post.*
	) }
}
INSERT BEFORE .text;
